"""A server that gets more connections than it has CPU time for answers or closes each of them."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess
import threading
import tomllib
import urllib.request
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
from monitoring.demo import START_SECONDS_MAX, wait_until

HOST = "127.0.0.1"
CONNECTIONS_PER_SECOND = 600
LOAD_SECONDS = 20
CONNECT_SECONDS_MAX = 10
# A connection waits at most ten seconds for its turn, and five more for the CPU.
SILENCE_SECONDS_MAX = 25
# Recent kernels let a process filter SYNs only with this capability.
WITHOUT_NET_ADMIN = ["setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin"]


@contextlib.contextmanager
def throttled(process: subprocess.Popen[bytes]) -> Iterator[None]:
    """Lets a process run for 5 ms of every 100, as a CPU quota does."""
    done = threading.Event()

    def cycle() -> None:
        while not done.wait(0.005):
            process.send_signal(signal.SIGSTOP)
            done.wait(0.095)
            process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=cycle)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


async def visit(port: int, delay: float = 0) -> str:
    """Connects, and says what became of it. Like a mail client, it sends nothing before the greeting."""
    await asyncio.sleep(delay)
    try:
        reader, writer = await asyncio.wait_for(asyncio.open_connection(HOST, port), CONNECT_SECONDS_MAX)
    except OSError:
        return "not connected"
    try:
        line = await asyncio.wait_for(reader.readline(), SILENCE_SECONDS_MAX)
    except TimeoutError:
        return "stranded"
    except ConnectionError:
        return "closed"
    finally:
        writer.close()
    return "greeted" if line.startswith(b"* OK") else "refused" if line else "closed"


async def wave(port: int) -> Counter[str]:
    delays = (number / CONNECTIONS_PER_SECOND for number in range(CONNECTIONS_PER_SECOND * LOAD_SECONDS))
    return Counter(await asyncio.gather(*(visit(port, delay) for delay in delays)))


def total(metrics: str, series: str) -> float:
    return sum(map(float, re.findall(rf"^{series}\S* (\S+)$", metrics, re.M)))


@pytest.mark.long
@pytest.mark.parametrize("prefix", [[], WITHOUT_NET_ADMIN], ids=["as started", "without CAP_NET_ADMIN"])
def test_overloaded_listener_strands_no_client(facteur: Path, tmp_path: Path, prefix: list[str]) -> None:
    if prefix and os.geteuid() != 0:
        pytest.skip("only root has the capability")
    output = tmp_path / "output"
    command: list[str | Path] = [*prefix, facteur, "serve", "--demo", "--data-dir", tmp_path / "data"]
    command += ["--set", "limits.preauth_connections_per_ip_max=20000", "--set", "server.worker_threads=1"]
    with output.open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            wait_until(lambda: "status page:" in output.read_text(), START_SECONDS_MAX, "the demo starts")
            listen = tomllib.loads((tmp_path / "data/demo.toml").read_text())["listen"]
            imap, health = (int(listen[name][0].rsplit(":", 1)[1]) for name in ("imap", "metrics"))
            with throttled(process):
                outcomes = asyncio.run(wave(imap))
            assert outcomes["greeted"] and not outcomes["stranded"], outcomes
            wait_until(lambda: asyncio.run(visit(imap)) == "greeted", 10, "the listener serves again")
            with urllib.request.urlopen(f"http://{HOST}:{health}/metrics") as response:
                metrics = response.read().decode()
            refused = total(metrics, 'facteur_connections_refused_total{limit="cpu"')
            dropping = total(metrics, "facteur_syn_drop_time_seconds_total")
            print(outcomes, f"{refused=} {dropping=:.1f}")
            assert refused >= outcomes["closed"] + outcomes["refused"], outcomes
            assert refused or dropping, f"the server was not overloaded: {outcomes}"
        finally:
            process.kill()
