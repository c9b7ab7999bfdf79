"""Sorting by a column in Roundcube: the server sends the order and one page, not the whole mailbox."""

from environment import Account, message
from roundcube import Browser, Roundcube

account = Account()
account.add(*(message(f"Letter {number:02}") for number in range(25)))
account.client.select("INBOX")
for _ in range(6):
    account.client.copy("1:*", "INBOX")
    account.client.noop()


def click(**settings):
    """Returns what the server sends for a click on each column."""
    octets = {}
    with Roundcube(**settings) as roundcube:
        browser = Browser(roundcube)
        for column in ("subject", "from", "date", "size"):
            roundcube.dialogue()
            answer = browser.list_inbox(sort=f"{column}_DESC")
            octets[column] = roundcube.traffic()
            assert answer.environment["messagecount"] == 1600, answer.environment
            assert len(answer.rows()) == 50, answer.rows()
            assert column != "subject" or answer.subjects() == ["Letter 24"] * 50, answer.subjects()
    return octets


sorted_there = click()
sorted_here = click(imap_disabled_caps=["SORT", "SORT=DISPLAY"])
print("octets for 1600 messages:", sorted_there, "and without SORT:", sorted_here)
for column, octets in sorted_there.items():
    # 50 headers take about 20,000 bytes, and each UID five.
    assert octets < 40_000 and octets < sorted_here[column] / 2, column
