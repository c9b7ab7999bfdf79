"""Exercises Roundcube with and without its cache: lists, threads, reading, searching, folders and drafts."""

import re
from email.message import EmailMessage
from email.policy import SMTP

from environment import Account
from roundcube import Browser, Roundcube, environment

SCAN = bytes(range(256)) * 1200


def letter(number, sender, subject, text, answers=None, attached=None):
    """Returns a message dated on the given day of March 2026, optionally in reply to that of another day."""
    message = EmailMessage()
    message["From"] = sender
    message["To"] = "Alice <alice@example.org>"
    message["Subject"] = subject
    message["Date"] = f"{number:02} Mar 2026 10:00:00 +0000"
    message["Message-ID"] = f"<{number}@example.net>"
    if answers:
        message["In-Reply-To"] = message["References"] = f"<{answers}@example.net>"
    message.set_content(text)
    if attached:
        message.add_attachment(attached, "application", "octet-stream", filename="scan.bin")
    return message.as_bytes(policy=SMTP)


def lists(browser, roundcube):
    """Lists the mailbox sorted by each column, and threaded."""

    def by(column):
        return browser.list_inbox(sort=column).subjects()

    assert by("subject_ASC") == ["apples", "Grüße", "Pears", "Re: Pears", "Scan"]
    assert by("subject_DESC") == ["Scan", "Re: Pears", "Pears", "Grüße", "apples"]
    assert by("size_DESC")[:2] == ["Scan", "apples"]
    assert by("date_DESC") == ["Scan", "Re: Pears", "Grüße", "apples", "Pears"]
    # Sorted by display name, if the server supports it (RFC 5957).
    assert by("from_ASC") == ["Grüße", "Pears", "Scan", "Re: Pears", "apples"]
    sent = {command for command in roundcube.commands() if " SORT " in command}
    assert sent == {f"UID SORT ({key}) US-ASCII ALL" for key in ("SUBJECT", "SIZE", "DATE", "DISPLAYFROM")}, sent
    threads = browser.list_inbox(sort="date_ASC", threads=1)
    below = [(columns["subject"], flags.get("depth", 0)) for _, columns, flags in threads.rows()]
    assert ("Re: Pears", 1) in below and ("Pears", 0) in below, below
    assert threads.environment["messagecount"] == 4, threads.environment
    assert any("THREAD REFS" in command for command in roundcube.commands())
    browser.list_inbox(threads=0)


def reading(browser, other):
    """Opens a message, downloads its attachment, and flags messages."""
    [scan] = other.found("INBOX", "SUBJECT Scan")
    page = browser.page({"_task": "mail", "_action": "show", "_mbox": "INBOX", "_uid": scan})
    assert "As promised" in page and "scan.bin" in page, page
    [part] = re.findall(r"_part=([\d.]+)", page)[:1]
    where = {"_task": "mail", "_action": "get", "_mbox": "INBOX", "_uid": scan, "_part": part, "_download": 1}
    assert browser.get(where) == SCAN
    assert other.found("INBOX", "SEEN") == [scan]
    browser.ask("mail", "mark", {"uid": scan, "flag": "unread", "mbox": "INBOX"})
    browser.ask("mail", "mark", {"uid": scan, "flag": "flagged", "mbox": "INBOX"})
    assert other.found("INBOX", "FLAGGED UNSEEN") == [scan]


def searching(browser):
    """Searches headers, bodies and all folders."""

    def found(text, headers, scope="base"):
        return browser.ask("mail", "search", mbox="INBOX", q=text, headers=headers, scope=scope).subjects()

    assert sorted(found("pears", "subject,from")) == ["Pears", "Re: Pears"]
    assert found("GRÜß", "subject") == ["Grüße"]
    assert found("zoe@", "from") == ["apples"]
    assert found("orchard", "text") == ["apples"]
    assert found("nowhere", "text") == []
    assert found("orchard", "text", "all") == ["apples"]


def tidying(browser, other):
    """Creates a folder, moves messages there, deletes them, and removes the folder."""
    page = browser.page(
        {"_task": "settings"}, {"_action": "save-folder", "_name": "Bücher", "_parent": "", "_mbox": ""}
    )
    assert "Folder created successfully" in page, page
    books = "B&APw-cher"
    folders = environment(browser.page({"_task": "mail"}))["mailboxes"]
    assert folders[books]["name"] == "Bücher", folders
    two = other.found("INBOX", "SUBJECT Pears")
    moved = browser.ask("mail", "move", {"uid": ",".join(map(str, two)), "mbox": "INBOX", "target_mbox": books})
    assert moved.environment["messagecount"] == 3, moved.environment
    assert len(other.found(books, "ALL")) == 2
    # Deleted messages go to Trash first, and are removed permanently from there.
    [apples] = other.found("INBOX", "SUBJECT apples")
    browser.ask("mail", "move", {"uid": apples, "mbox": "INBOX", "target_mbox": "Trash"})
    [apples] = other.found("Trash", "ALL")
    gone = browser.ask("mail", "delete", {"uid": apples, "mbox": "Trash"})
    assert ("confirmation", "Message(s) deleted successfully.") in gone.told(), gone.calls
    assert other.found("Trash", "ALL") == []
    removed = browser.ask("settings", "folder-delete", {"mbox": books})
    assert ("confirmation", "Folder successfully deleted.") in removed.told(), removed.calls
    assert books not in environment(browser.page({"_task": "mail"}))["mailboxes"]


def news(browser, roundcube, other, caches):
    """Picks up changes made by other clients."""
    browser.list_inbox(sort="date_ASC")
    [scan] = other.found("INBOX", "SUBJECT Scan")
    refresh = {"mbox": "INBOX", "list": 1, "folderlist": 1, "uids": scan}
    assert browser.ask("mail", "refresh", refresh).rows() == []
    other.add(letter(20, "Ada <ada@example.net>", "News", "Hot off the press."))
    assert browser.ask("mail", "refresh", refresh).subjects() == ["Grüße", "Scan", "News"]
    roundcube.dialogue()
    other.mark("INBOX", "SUBJECT Scan", "-", r"\Flagged")
    other.mark("INBOX", "SUBJECT Scan", "+", r"\Answered")
    changes = browser.ask("mail", "refresh", refresh).environment["recent_flags"]
    assert changes == {str(scan): {"answered": 1}}, changes
    # Roundcube requests changes, and with its cache also expunges (RFC 7162).
    sent = [command for command in roundcube.commands() if "CHANGEDSINCE" in command]
    assert sent and any("VANISHED" in command for command in sent) == caches, sent


def drafts(browser, other):
    """Saves a draft twice: the second replaces the first."""
    saved = ""
    for text in ("Dear Ada,", "Dear Ada, thank you."):
        page = browser.save_draft(text, saved)
        [saved] = re.findall(r"set_draft_id\(\"?(\d+)", page)
        assert other.found("Drafts", "ALL") == [int(saved)], page
    assert other.found("Drafts", 'BODY "thank you"') == [int(saved)]


for caches in (False, True):
    other = Account()
    for mailbox in ("INBOX", "Drafts"):
        other.remove(mailbox, "ALL")
    other.add(
        letter(10, "Bea <zacharias@example.net>", "Pears", "Ripe."),
        letter(11, "Zoe <zoe@example.net>", "apples", "From our orchard.\n" * 50),
        letter(12, "Anna Öz <b@example.net>", "Grüße", "Bis bald."),
        letter(13, "Dora <a@example.net>", "Re: Pears", "And sweet.", answers=10),
        letter(14, "Bob <carl@example.net>", "Scan", "As promised.", attached=SCAN),
    )
    with Roundcube(imap_cache="db" if caches else None, messages_cache=caches and "db") as roundcube:
        browser = Browser(roundcube)
        lists(browser, roundcube)
        reading(browser, other)
        searching(browser)
        tidying(browser, other)
        news(browser, roundcube, other, caches)
        drafts(browser, other)
        assert roundcube.errors() == "", roundcube.errors()
