"""An isolated Podman with private storage, networks and ports, which leaves nothing behind.

Every command runs in the network and mount namespaces of one `Podman`. A Compose file can therefore bind port 143
regardless of the host, and a killed test leaves no rules in the host's firewall. `inside()` lets this process
connect to those ports.
"""

import ctypes
import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

CLONE_NEWNET = 0x40000000

# Containers cannot exceed their parent's open file limit, and crun is not always installed. Podman would choose CNI,
# which has no DNS here, on a machine that already has CNI networks.
CONTAINERS_CONF = """\
[containers]
default_ulimits = ["nofile=20000:20000", "nproc=16384:16384"]
[engine]
runtime = "runc"
[network]
network_backend = "netavark"
"""

STORAGE_CONF = """\
[storage]
driver = "overlay"
graphroot = "{directory}/storage"
runroot = "{directory}/run"
"""

# Podman's network and DNS state is shared by all its storage directories on a host.
HOLDER = """
mkdir -p /run/containers/networks && mount -t tmpfs tmpfs /run/containers/networks &&
ip link set lo up && echo ready && exec sleep infinity
"""


class Podman:
    """Podman and buildah with everything below one directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        # The servers keep their default reserve, a share of the disk, of which the host's may have too little left.
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16g", "tmpfs", directory], check=True)
        conf, storage = directory / "containers.conf", directory / "storage.conf"
        conf.write_text(CONTAINERS_CONF)
        storage.write_text(STORAGE_CONF.format(directory=directory))
        self.environment = {
            **os.environ,
            "CONTAINERS_CONF": str(conf),
            "CONTAINERS_STORAGE_CONF": str(storage),
        }
        command = ["unshare", "--net", "--mount", "--propagation=slave", "sh", "-c", HOLDER]
        self.holder = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert self.holder.stdout is not None
        assert self.holder.stdout.readline() == "ready\n", "namespaces require root and iproute2"

    def run(
        self,
        *command: str | Path,
        variables: Mapping[str, str] | None = None,
        directory: Path | None = None,
        text: str = "",
        check: bool = True,
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command in the namespaces, with `text` on standard input."""
        enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", f"--wd={directory or Path.cwd()}"]
        finished = subprocess.run(
            [*enter, *map(str, command)],
            env=self.environment | dict(variables or {}),
            input=text,
            text=True,
            capture_output=True,
            check=False,
        )
        if check and finished.returncode != 0:
            words = " ".join(map(str, command))
            raise AssertionError(f"{words}: exit {finished.returncode}\n{finished.stdout}\n{finished.stderr}")
        return finished

    def __call__(self, *arguments: str | Path, check: bool = True) -> str:
        """Runs podman and returns its output."""
        return self.run("podman", *arguments, check=check).stdout.strip()

    def inspect(self, kind: str, name: str) -> dict:
        """Inspects an image or container."""
        return json.loads(self(kind, "inspect", name))[0]

    @contextmanager
    def inside(self) -> Iterator[None]:
        """Moves this thread into the network namespace; sockets opened meanwhile stay in it."""
        with Path("/proc/thread-self/ns/net").open() as home:
            with Path(f"/proc/{self.holder.pid}/ns/net").open() as network:
                enter_network(network.fileno())
            try:
                yield
            finally:
                enter_network(home.fileno())

    def close(self) -> None:
        """Stops all containers, then removes storage and networks."""
        self("rm", "--all", "--force", "--time=0", "--volumes", check=False)
        self("rmi", "--all", "--force", check=False)
        self.holder.kill()
        self.holder.wait()
        subprocess.run(["umount", "--lazy", self.directory], check=True)


def enter_network(descriptor: int) -> None:
    """setns(2), which Python provides only from 3.12."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


def eventually(attempt: Callable[[], T], seconds: float = 60) -> T:
    """Retries a failing action until the timeout."""
    end = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except (AssertionError, OSError, EOFError):
            if time.monotonic() > end:
                raise
        time.sleep(0.1)
