"""Keeps an authenticated connection to Postfix open while the account changes.

usage: stolen_submission.py HOST:PORT FACTEUR...
"""

import os
import smtplib
import subprocess
import sys

server, *facteur = sys.argv[1:]
user, password = os.environ["MAIL_USER"], os.environ["MAIL_PASSWORD"]


def account(action: str, *arguments: str) -> None:
    """Changes the account."""
    command = [*facteur, "account", action, user, *arguments]
    subprocess.run(command, input=password, text=True, check=True, stdout=sys.stderr)


def connect() -> smtplib.SMTP:
    """Logs in, and begins a message."""
    host, port = server.split(":")
    session = smtplib.SMTP(host, int(port), local_hostname="client.example.org", timeout=60)
    session.starttls()
    session.login(user, password)
    session.mail(user)
    return session


def offer(session: smtplib.SMTP, count: int = 1) -> None:
    """Prints the reply codes for that many recipients."""
    codes = [str(session.rcpt(os.environ["OTHER_USER"])[0]) for _ in range(count)]
    sys.stdout.write(" ".join(codes) + "\n")


thief = connect()
offer(thief, 3)
account("sending-limit", "10")
offer(thief)
account("suspend")
offer(thief)
account("resume")
thief = connect()
offer(thief)
account("secure", "--password-stdin")
offer(thief)
offer(connect())
