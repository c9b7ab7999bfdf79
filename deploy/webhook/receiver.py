"""Receives Facteur's webhooks on loopback, verifies their signatures, and prints each event once, as a line of JSON.

It needs `pip install standardwebhooks`. See docs/operate/webhooks.md.
"""

import argparse
import contextlib
import json
import sys
import threading
from collections import OrderedDict
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError

BODY_BYTES_MAX = 16 * 1024 * 1024
IDS_MAX = 100_000


class Receiver(ThreadingHTTPServer):
    """The server, with the IDs of the latest events."""

    # Each storage node opens up to 16 connections at once.
    request_queue_size = 128

    def __init__(self, port: int, secret_file: Path) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.secret_file = secret_file
        self.seen: OrderedDict[str, None] = OrderedDict()
        self.lock = threading.Lock()

    def verify(self, body: bytes, headers: dict[str, str]) -> dict[str, object] | None:
        """Returns the payload if a secret has signed it. The file is read each time, so a rotation needs no restart."""
        for secret in self.secret_file.read_text(encoding="utf-8-sig").split():
            with contextlib.suppress(WebhookVerificationError):
                return dict(Webhook(secret).verify(body, headers))
        return None

    def store(self, event_id: str, payload: dict[str, object]) -> None:
        """Prints an event unless it is repeated. A real receiver commits the event and its ID to a database here."""
        with self.lock:
            if event_id in self.seen:
                return
            print(json.dumps({"id": event_id, **payload}), flush=True)
            self.seen[event_id] = None
            if len(self.seen) > IDS_MAX:
                self.seen.popitem(last=False)


class Handler(BaseHTTPRequestHandler):
    """One connection, which stays open between events."""

    protocol_version = "HTTP/1.1"
    server: Receiver

    def do_POST(self) -> None:
        """Responds with 204 only after the event is stored, because Facteur then forgets it."""
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal() or int(length) > BODY_BYTES_MAX:
            self.send_error(HTTPStatus.BAD_REQUEST, "Missing or excessive Content-Length")
            return
        payload = self.server.verify(self.rfile.read(int(length)), dict(self.headers.items()))
        if payload is None:
            self.send_error(HTTPStatus.UNAUTHORIZED, "Invalid signature or timestamp")
            return
        self.server.store(self.headers["webhook-id"], payload)
        self.send_response_only(HTTPStatus.NO_CONTENT)
        self.end_headers()


def main() -> None:
    """Serves until it is interrupted."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int, help="TCP port on 127.0.0.1; 0 selects a free one")
    parser.add_argument("secret_file", type=Path, help="file with the signing secrets, one on each line")
    arguments = parser.parse_args()
    try:
        arguments.secret_file.read_bytes()
        receiver = Receiver(arguments.port, arguments.secret_file)
    except (OSError, OverflowError) as error:
        sys.exit(f"failed to start: {error}")
    print(f"listening on http://127.0.0.1:{receiver.server_port}/", file=sys.stderr, flush=True)
    with receiver, contextlib.suppress(KeyboardInterrupt):
        receiver.serve_forever()


if __name__ == "__main__":
    main()
