"""A member finds the folders of a shared account in Thunderbird and Roundcube, without subscribing to any."""

import os
import subprocess

from environment import imaps, message, until
from roundcube import Browser, Roundcube, environment
from thunderbird import Thunderbird

USUAL = ["Archive", "Drafts", "INBOX", "Junk", "Sent", "Trash"]
colleague = imaps()


def change(*words):
    """Runs a command in another session, which subscribes to nothing."""
    status, answer = colleague.xatom(*words)
    assert status == "OK", answer


def check(account, folder):
    """Restarts Thunderbird and logs in to Roundcube. Both must show exactly the account's folders, and open one."""
    level = f"Other Users/{account}"
    expected = sorted(f"{level}/{name}" for name in [*USUAL, folder])

    def shared(names):
        return sorted(name for name in names if name.startswith("Other Users/") and name.count("/") == 2)

    window.quit()
    window.start()
    window.do("open", "INBOX")
    until(expected, lambda: shared(window.do("mailboxes")))
    window.do("open", f"{level}/{folder}")
    until(["Order"], lambda: window.do("subjects"))
    # It selects its last folder at the next start, and shows an alert if that has been renamed.
    window.do("open", "INBOX")

    browser = Browser(roundcube)
    assert shared(environment(browser.page({"_task": "mail"}))["mailboxes_list"]) == expected
    assert browser.ask("mail", "list", mbox=f"{level}/{folder}").subjects() == ["Order"]


OPEN, DONE = (f'"Other Users/support@example.org/{name}"' for name in ("Open", "Done"))
change("CREATE", OPEN)
colleague.append(OPEN, None, None, message("Order"))
until(True, lambda: any(b"/Open" in line for line in colleague.lsub()[1]))
with Thunderbird() as window, Roundcube() as roundcube:
    check("support@example.org", "Open")
    change("RENAME", OPEN, DONE)
    check("support@example.org", "Done")
    subprocess.run(["sh", "-c", os.environ["RENAME"]], check=True)
    check("help@example.org", "Done")
