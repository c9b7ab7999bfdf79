"""jmapc, as an assistant, files a message of a manager who shares two folders by IMAP."""

import imaplib
import os

from environment import HOST, IMAPS_PORT, PASSWORD, USER, message, tls, until
from jmapc.methods import EmailGet, EmailQuery, EmailSet, MailboxGet
from jmapc_client import Jmap

MANAGER = os.environ["OTHER_USER"]

manager = imaplib.IMAP4_SSL(HOST, IMAPS_PORT, ssl_context=tls())
manager.login(MANAGER, PASSWORD)
for folder in ("INBOX", "Archive"):
    assert manager.setacl(folder, USER, "lrswite")[0] == "OK"
manager.append("INBOX", None, None, message("Contract"))
manager.append("Drafts", None, None, message("Private"))

own = Jmap()


def shared_accounts():
    session = own.requests_session.get(f"https://{HOST}:{os.environ['JMAP_PORT']}/.well-known/jmap").json()
    return {account["name"]: name for name, account in session["accounts"].items() if not account["isPersonal"]}


until([MANAGER], lambda: list(shared_accounts()))


class Assistant(Jmap):
    """jmapc knows only one account."""

    account_id = shared_accounts()[MANAGER]


assistant = Assistant()
folders = {mailbox.role: mailbox for mailbox in assistant.call(MailboxGet(ids=None)).data}
assert sorted(folders) == ["archive", "inbox"], folders
[email] = assistant.call(EmailGet(ids=assistant.call(EmailQuery()).ids)).data
assert email.subject == "Contract", email
filed = assistant.call(EmailSet(update={email.id: {"mailboxIds": {folders["archive"].id: True}}}))
assert not filed.not_updated, filed
assert [manager.select(folder)[1] for folder in ("INBOX", "Archive")] == [[b"0"], [b"1"]]
