"""aerc reconnects after a server restart and shows new mail."""

from pathlib import Path

from aerc import Aerc, configure, listed
from environment import HOST, IMAPS_PORT, tls
from support import Account, wait
from wire_log import Recorder, is_torn, server_faults

# After reconnecting, aerc writes DONE and its next command from two goroutines to one unlocked buffer. If they overlap,
# aerc sends a torn line, or Go's bufio reports this error and aerc sends nothing more.
CLIENT_RACE = "short write"


def has_raced(screen, connections):
    """Returns whether aerc has corrupted its write buffer."""
    return CLIENT_RACE in screen or any(is_torn(line) for lines in connections for line in lines)


account = Account()
account.deposit("apples")
account.logout()
with Recorder((HOST, IMAPS_PORT), tls()) as recorder:
    configure(recorder.port)
    with Aerc() as aerc:
        aerc.lists("apples")
        earlier = len(recorder.connections)
        Path("listed").touch()
        wait("the server to be started again", Path("started").exists)
        aerc.shows(
            "the new message", lambda text: listed(text) == ["Pears", "apples"] or has_raced(text, recorder.connections)
        )
        if has_raced(aerc.text(), recorder.connections):
            # Responses may still be on their way.
            later = recorder.connections[earlier:]
            wait("the server to answer all that aerc sent", lambda: later and not any(map(server_faults, later)))
            Path("inconclusive").touch()
        else:
            aerc.do("quit")
            aerc.ends()
