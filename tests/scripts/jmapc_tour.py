"""jmapc reads, organises and writes mail by JMAP (RFC 8620 and 8621), while imaplib observes the account."""

import email
import email.policy
from pathlib import Path

from environment import USER, Account, message
from jmapc import Comparator, EmailAddress, EmailBodyPart, EmailQueryFilterCondition, Ref
from jmapc.methods import EmailChanges, EmailGet, EmailQuery, EmailSet, ThreadGet
from jmapc_client import VACATION, Jmap
from support import ATTACHMENT, LETTER

MAIL = "urn:ietf:params:jmap:mail"


def found(**condition):
    """Returns the matching Emails in the order of their subjects, from one request."""
    query = EmailQuery(filter=EmailQueryFilterCondition(**condition), sort=[Comparator(property="subject")])
    get = EmailGet(ids=Ref("/ids"), fetch_text_body_values=True)
    listed, got = (call.response for call in client.request([query, get], raise_errors=True))
    return sorted(got.data, key=lambda each: listed.ids.index(each.id))


account = Account()
account.add(message("Apples"), message("Pears"), LETTER)
client = Jmap()

# The session and the mailboxes.
assert client.jmap_session.username == USER
assert {MAIL, VACATION} <= client.jmap_session.capabilities.urns
mailboxes = client.mailboxes()
inbox, archive = mailboxes["inbox"], mailboxes["archive"]
assert (inbox.total_emails, inbox.unread_emails, inbox.total_threads) == (3, 3, 2), inbox

# Listing, searching and reading.
apples, letter, pears = found(in_mailbox=inbox.id)
assert [apples.subject, letter.subject, pears.subject] == ["Apples", "Letter", "Pears"]
assert found(text="Grüße") == [letter]
assert letter.mail_from == [EmailAddress(name="Bob", email="bob@example.org")]
assert letter.body_values[letter.text_body[0].part_id].value == "Schöne Grüße"
[thread] = client.call(ThreadGet(ids=[letter.thread_id])).data
assert set(thread.email_ids) == {pears.id, letter.id}

# Downloads.
file = Path("download.bin")
client.download_attachment(EmailBodyPart(blob_id=letter.blob_id, name="letter.eml", type="message/rfc822"), file)
assert file.read_bytes() == LETTER
[attachment] = letter.attachments
assert (attachment.name, attachment.size) == ("all.bin", len(ATTACHMENT))
client.download_attachment(attachment, file)
assert file.read_bytes() == ATTACHMENT

# IMAP sees a flag and a move.
move = {f"mailboxIds/{inbox.id}": None, f"mailboxIds/{archive.id}": True}
edited = client.call(EmailSet(update={apples.id: {"keywords/$flagged": True}, pears.id: move}))
assert set(edited.updated) == {apples.id, pears.id}, edited
assert account.found("INBOX", "FLAGGED") == account.found("INBOX", "SUBJECT Apples") == [1]
assert account.found("INBOX", "SUBJECT Pears") == []
assert account.found("Archive", "SUBJECT Pears") == [1]
changes = client.call(EmailChanges(since_state=edited.old_state))
assert (changes.created, set(changes.updated), changes.destroyed) == ([], {apples.id, pears.id}, []), changes

# JMAP sees IMAP's changes.
account.add(message("Plums"))
account.mark("INBOX", "SUBJECT Letter", "+", r"\Seen")
account.remove("INBOX", "SUBJECT Apples")
changes = client.call(EmailChanges(since_state=changes.new_state))
[plums] = found(text="Plums")
assert (changes.created, changes.updated, changes.destroyed) == ([plums.id], [letter.id], [apples.id]), changes
assert [each.id for each in found(has_keyword="$seen")] == [letter.id]

# A draft with an uploaded attachment.
blob = client.upload_blob(file)
upload = EmailBodyPart(blob_id=blob.id, type=blob.type, name="Äpfel.bin", disposition="attachment")
client.save_draft("Schönen Dank", subject="Grüße", attachments=[upload])
[uid] = account.found("Drafts", "DRAFT")
[(_, octets), _] = account.client.uid("FETCH", str(uid), "BODY.PEEK[]")[1]
draft = email.message_from_bytes(octets, policy=email.policy.default)
assert (draft["Subject"], draft.get_body().get_content()) == ("Grüße", "Schönen Dank")
assert [(part.get_filename(), part.get_content()) for part in draft.iter_attachments()] == [("Äpfel.bin", ATTACHMENT)]

# This server has no smarthost, so no vacation reply could leave.
refused = client.vacation("set", update={"singleton": {"isEnabled": True}})
assert refused["notUpdated"]["singleton"]["type"] == "forbidden", refused
