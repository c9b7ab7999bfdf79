"""Exercises Thunderbird: folders, new mail, reading, flags, cleanup, searching, a draft, and a restart."""

from environment import STAND_IN, Account, message, until
from thunderbird import Thunderbird

other = Account()
other.add(message("Apples", "From our orchard."), message("Pears", "Ripe."), message("Grapes", "Sour."))


def shows(window, *subjects):
    """Waits until the list shows these messages."""
    until(sorted(subjects), lambda: sorted(window.do("subjects")))


def stored(mailbox, what, count):
    """Waits until the given number of messages match on the server."""
    until(count, lambda: len(other.found(mailbox, what)))


with Thunderbird() as window:
    window.do("open", "INBOX")
    shows(window, "Apples", "Pears", "Grapes")
    uses = {name: name for name in ("Archive", "Drafts", "Junk", "Trash")} | {"INBOX": None, "Sent": "SentMail"}
    until(uses, lambda: uses if STAND_IN else window.do("mailboxes"))

    # A click can be lost while Thunderbird is still listing mailboxes and downloading INBOX.
    window.wait_for_idle()
    assert "From our orchard." in window.do("read", "Apples")
    stored("INBOX", "SEEN", 1)

    # No polling here: IDLE reports new mail, as well as other sessions' expunges and flag changes.
    window.wait_for_idle()
    other.add(message("News", "Hot off the press."))
    shows(window, "Apples", "Pears", "Grapes", "News")
    # The new-mail notification shows a preview.
    until("Hot off the press.", lambda: window.do("preview", "News"))
    window.wait_for_idle()
    other.mark("INBOX", "SUBJECT Grapes", "+", r"\Deleted")
    shows(window, "Apples", "Pears", "News")
    window.wait_for_idle()
    other.client.expunge()
    until(True, lambda: any(line.endswith("S: * 3 EXPUNGE") for line in window.inbox_log()))
    window.wait_for_idle()
    shows(window, "Apples", "Pears", "News")
    other.mark("INBOX", "SUBJECT News", "+", r"\Answered")
    until(["answered"], lambda: window.do("marks", "News"))

    window.do("press", "cmd_markAsFlagged", ["Pears"])
    stored("INBOX", "FLAGGED", 1)
    window.do("create", "Bücher")
    window.do("press", "cmd_moveMessage", ["Pears", "News"], "Bücher")
    shows(window, "Apples")
    stored("B&APw-cher", "ALL", 2)
    stored("B&APw-cher", "FLAGGED", 1)
    window.do("open", "Bücher")
    shows(window, "Pears", "News")
    window.do("press", "cmd_delete", ["News"])
    shows(window, "Pears")
    stored("Trash", "SUBJECT News", 1)

    assert window.do("search", "INBOX", "Body", "orchard") == ["Apples"]
    assert window.do("search", "INBOX", "Subject", "pears") == []
    # The second draft replaces the first, once the first is listed.
    window.do("open", "Drafts")
    window.do("write", "Thanks", "Dear Ada,")
    shows(window, "Thanks")
    window.do("write", "Thanks", " thank you.")
    stored("Drafts", 'DRAFT BODY "Dear Ada, thank you."', 1)
    stored("Drafts", "ALL", 1)

    window.quit()
    other.remove("B&APw-cher", "ALL")
    other.mark("INBOX", "ALL", "+", r"\Flagged")
    other.add(message("Morning", "Good morning."))
    window.start()
    window.do("open", "INBOX")
    shows(window, "Apples", "Morning")
    until(["flagged", "seen"], lambda: window.do("marks", "Apples"))
    window.do("open", "Bücher")
    shows(window)
