"""Records a client's IMAP traffic, and decides from it whether a failure can be the server's."""

import asyncio
import os
import re
import ssl
import threading
from itertools import takewhile

TAIL_LINES = 40
# The end of a command, such as "ELECT INBOX", also looks like a tag and a name.
COMMAND = re.compile(r"C: \S+ (CAPABILITY|IDLE|LIST|LOGIN|LOGOUT|NOOP|SELECT|STATUS|UID)( |$)")


def is_torn(line):
    """Returns whether the client has sent neither DONE nor a command, but parts of both."""
    if not line.startswith("C: ") or line in ("C: DONE", "C: (closed)"):
        return False
    return "DONE" in line or not COMMAND.match(line)


def server_faults(lines):
    """Returns the refusals and unanswered commands among one connection's lines, which start with "C: " or "S: ".

    The server may refuse a torn line and what follows it, but must still answer the earlier commands.
    """
    intact = list(takewhile(lambda line: not is_torn(line), lines))
    faults = [line for line in intact if re.match(r"S: (\S+ (NO|BAD|BYE)\b|\(closed\))", line)]
    if not any(line.startswith("S: * OK") for line in lines[:1]):
        faults.append("no greeting")
    for position, line in enumerate(intact):
        command = re.match(r"C: (\S+) (\S+)", line)
        if not command:
            continue
        tag, name = command.groups()
        later = lines[position + 1 :]
        # IDLE completes only when the client sends something else.
        is_idling = name == "IDLE" and not any(each.startswith("C: ") for each in intact[position + 1 :])
        expected = "S: + " if is_idling else f"S: {tag} OK"
        if not any(each.startswith(expected) for each in later):
            faults.append(f"no response to {line}")
    return faults


def print_tails(logs):
    """Prints the last lines of each log, under its name."""
    for name, lines in logs.items():
        print(f"--- wire log: {name} ---", *lines[-TAIL_LINES:], sep="\n")


class Recorder:
    """Context manager for a TLS proxy that listens on `port`. Prints the end of the log if the block fails."""

    def __init__(self, server, trust):
        self.server = server
        self.trust = trust
        # The lines of each connection that reached the server.
        self.connections = []

    def __enter__(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(os.environ["CERTIFICATE"], os.environ["CERTIFICATE_KEY"])
        loop = asyncio.new_event_loop()
        listener = loop.run_until_complete(asyncio.start_server(self._forward, "127.0.0.1", 0, ssl=context))
        self.port = listener.sockets[0].getsockname()[1]
        threading.Thread(target=loop.run_forever, daemon=True).start()
        return self

    def __exit__(self, failure, *_):
        if failure:
            print_tails({f"connection {number}": lines for number, lines in enumerate(self.connections, 1)})

    async def _forward(self, from_client, to_client):
        try:
            from_server, to_server = await asyncio.open_connection(*self.server, ssl=self.trust)
        except OSError:
            to_client.close()
            return
        lines = []
        self.connections.append(lines)
        await asyncio.gather(_copy("C", from_client, to_server, lines), _copy("S", from_server, to_client, lines))


async def _copy(sender, reader, writer, lines):
    """Forwards bytes as they arrive, and logs each complete line."""
    unfinished = b""
    try:
        while chunk := await reader.read(1 << 16):
            *finished, unfinished = (unfinished + chunk).split(b"\r\n")
            lines.extend(f"{sender}: {line.decode(errors='replace')}" for line in finished)
            writer.write(chunk)
    except OSError:
        # A reset ends the connection like an orderly close.
        pass
    lines.append(f"{sender}: (closed)")
    writer.close()
