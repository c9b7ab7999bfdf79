"""Keeps an authenticated connection to Postfix open while the account changes.

usage: stolen_submission.py HOST:PORT FACTEUR...
"""

import os
import smtplib
import subprocess
import sys

server, *facteur = sys.argv[1:]
user, password = os.environ["MAIL_USER"], os.environ["MAIL_PASSWORD"]


def account(action: str, *arguments: str, typed: str = password) -> None:
    """Changes the account."""
    command = [*facteur, "account", action, user, *arguments]
    subprocess.run(command, input=typed, text=True, check=True, stdout=sys.stderr)


def connect() -> smtplib.SMTP:
    """Logs in, and begins a message."""
    host, port = server.split(":")
    session = smtplib.SMTP(host, int(port), local_hostname="client.example.org", timeout=60)
    session.starttls()
    session.login(user, password)
    session.mail(user)
    return session


def offer(session: smtplib.SMTP) -> None:
    """Prints the reply code for a recipient."""
    sys.stdout.write(f"{session.rcpt(os.environ['OTHER_USER'])[0]}\n")


def send(count: int) -> int:
    """Sends to that many recipients, and gives up at the first refusal, as mail programs do."""
    with connect() as session:
        for number in range(count):
            code, _ = session.rcpt(os.environ["OTHER_USER"].replace("@", f"+{number}@"))
            if code != 250:
                return code
        return session.data("Subject: hello\r\n\r\n")[0]


sys.stdout.writelines(f"{send(count)}\n" for count in (3, 3, 6, 2))
thief = connect()
offer(thief)
account("sending-limit", "10")
offer(thief)
account("suspend")
offer(thief)
account("resume")
thief = connect()
offer(thief)
account("secure", "--password-stdin", typed="another long password")
offer(thief)
account("passwd", "--password-stdin")
offer(connect())
