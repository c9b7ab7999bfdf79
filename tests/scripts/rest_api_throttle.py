"""A token that exceeds its rate is refused, changes nothing and does not hinder another."""

from rest_api import with_token

greedy, other = with_token("greedy", "site-admin"), with_token("other", "read-only")
responses = {f"d{n}.example": greedy.send_line("POST /domains", {"name": f"d{n}.example"}) for n in range(20)}
assert {response.status_code for response in responses.values()} == {201, 429}
listed = {domain["name"] for domain in other(200, "GET /domains")["items"]}
for name, response in responses.items():
    assert (name in listed) == response.ok
    assert response.ok or (response.json()["code"], response.headers["Retry-After"]) == ("throttled", "1")
