"""jmapc sends an attachment to the other user, with a blind copy to its author, and files it in Sent (RFC 8621 §7)."""

import os
from pathlib import Path

from environment import USER, Account
from jmapc import EmailAddress, EmailBodyPart, EmailSubmission
from jmapc.methods import EmailSubmissionSet, IdentityGet
from jmapc_client import Jmap

client = Jmap()
[identity] = client.call(IdentityGet()).data
file = Path("gift.bin")
file.write_bytes(b"\x00\xffgift")
gift = EmailBodyPart(blob_id=client.upload_blob(file).id, name=file.name)
draft = client.save_draft(
    "hello",
    subject="Surprise",
    attachments=[gift],
    to=[EmailAddress(email=os.environ["OTHER_USER"])],
    bcc=[EmailAddress(email=USER)],
)
submission = EmailSubmissionSet(
    create={"letter": EmailSubmission(identity_id=identity.id, email_id=draft)},
    on_success_update_email={"#letter": {"mailboxIds": {client.mailboxes()["sent"].id: True}, "keywords/$draft": None}},
)
submitted, filed = client.request(submission, raise_errors=True)
assert not submitted.not_created, submitted
assert list(filed.updated) == [draft], filed

# The author's own copy keeps its Bcc field.
account = Account()
assert account.found("Drafts", "ALL") == []
assert account.found("Sent", f"UNDRAFT BCC {USER}") == [1]

# The vacation reply.
away = {"isEnabled": True, "subject": "Away", "textBody": "Back on Monday."}
assert "singleton" in client.vacation("set", update={"singleton": away})["updated"]
[reply] = client.vacation("get", ids=None)["list"]
assert away.items() <= reply.items(), reply
