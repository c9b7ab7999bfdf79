"""Simulates password guessing from dedicated addresses, so that no other client is throttled."""

import contextlib
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from pathlib import Path

FROM = tuple(f"127.0.0.{number}" for number in range(96, 100))
# Each attempt takes two seconds.
AT_A_TIME = 10


@contextlib.contextmanager
def guessing_passwords(imaps: str, authority: Path) -> Iterator[None]:
    """Tries passwords for nonexistent users until the block ends."""
    context = ssl.create_default_context(cafile=authority)
    ended = threading.Event()
    threads = [threading.Thread(target=guess, args=(imaps, address, context, ended)) for address in FROM * AT_A_TIME]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        ended.set()
        for thread in threads:
            thread.join()


def guess(imaps: str, address: str, context: ssl.SSLContext, ended: threading.Event) -> None:
    """Tries one password per connection from an address."""
    host, port = imaps.rsplit(":", 1)
    while not ended.is_set():
        with contextlib.suppress(OSError):
            plain = socket.create_connection((host, int(port)), timeout=10, source_address=(address, 0))
            with context.wrap_socket(plain, server_hostname=host) as connection:
                connection.recv(4096)
                connection.sendall(b"a LOGIN nobody@example.org wrong\r\n")
                connection.recv(4096)
        time.sleep(0.1)
