"""A local cluster, started by `facteur serve --demo`, whose processes can be killed and restarted."""

import os
import re
import signal
import subprocess
import time
import tomllib
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

# Allows for a slow machine that is also compiling.
START_SECONDS_MAX = 150.0
STOP_SECONDS_MAX = 40.0


def wait_until(holds: Callable[[], bool], seconds: float, what: str) -> None:
    """Waits for a condition, and fails on timeout."""
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end, f"not within {seconds:.0f} s: {what}"
        time.sleep(0.2)


@dataclass
class Demo:
    """A cluster with 3 storage nodes, named like their directories `storage-1` and so on, and 2 proxies."""

    program: Path
    directory: Path
    # Command prefix, such as `ip netns exec NAME`.
    command_prefix: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    # An external certificate for the proxies, with its key in the same directory.
    certificate: Path | None = None
    process: subprocess.Popen[bytes] | None = None
    pids: dict[str, int] = field(default_factory=dict)
    restarted: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def start(self) -> None:
        """Starts it and waits until it serves mail."""
        settings = [*self.settings]
        if self.certificate is not None:
            settings += [f"tls.cert_file={self.certificate}", f"tls.key_file={self.certificate.with_suffix('.key')}"]
        options = [word for setting in settings for word in ("--set", setting)]
        command: list[str | Path] = [
            self.program,
            "serve",
            "--demo",
            "--nodes",
            "3",
            "--proxies",
            "2",
            "--data-dir",
            self.directory,
        ]
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [*self.command_prefix, *command, *options],
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        wait_until(self.is_up, START_SECONDS_MAX, f"the demo starts: {self.output.read_text()}")
        printed = re.findall(r"^(\S+) pid: (\d+)", self.output.read_text(), re.M)
        self.pids = {name.replace("node", "storage"): int(pid) for name, pid in printed}

    def is_up(self) -> bool:
        """Returns whether the demo has printed its complete banner."""
        assert self.process is not None and self.process.poll() is None, self.output.read_text()
        return "logs: tail" in self.output.read_text()

    def stop(self) -> None:
        """Shuts it down gracefully, even if its processes were stopped or killed."""
        if self.process is None:
            return
        for name in self.pids:
            self.signal(name, signal.SIGCONT)
        os.kill(self.process.pid, signal.SIGTERM)
        try:
            self.process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
        for process in self.restarted:
            process.kill()
            process.wait()

    @property
    def output(self) -> Path:
        """The demo's output."""
        return self.directory.with_suffix(".log")

    @property
    def trusted(self) -> Path:
        """The certificate that clients trust."""
        return self.certificate or self.directory / "tls/ca.pem"

    @property
    def password(self) -> str:
        """The password of demo@example.org."""
        return (self.directory / "demo-password").read_text().strip()

    def listener(self, name: str, what: str) -> str:
        """Returns the address of a process's listener `what`, such as `listen.metrics`."""
        settings = tomllib.loads((self.directory / name / "facteur.toml").read_text())
        return str(settings["listen"][what][0])

    def signal(self, name: str, number: signal.Signals) -> None:
        """Sends a signal to one process, unless it has already exited."""
        try:
            os.kill(self.pids[name], number)
        except ProcessLookupError:
            return

    def start_again(self, name: str, through: tuple[str, ...] = (), **variables: str) -> None:
        """Restarts a dead process with the command that the demo printed, optionally through a wrapper."""
        again = re.compile(rf"^{name.replace('storage', 'node')} exited .*?; restart it with: (.*)$", re.M)
        wait_until(lambda: again.search(self.output.read_text()) is not None, 10, f"{name} ends")
        line = again.findall(self.output.read_text())[-1]
        with (self.directory / name / "facteur.log").open("ab") as log:
            process = subprocess.Popen(
                [*self.command_prefix, *through, "bash", "-c", f"exec {line}"],
                stdout=log,
                stderr=log,
                env=os.environ | variables,
            )
        self.pids[name] = process.pid
        self.restarted.append(process)
