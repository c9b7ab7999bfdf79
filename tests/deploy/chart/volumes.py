"""Directories that back pod volumes."""

from __future__ import annotations

import base64
import os
import shutil
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from .rendering import Object

Files = dict[str, bytes]


class Missing(Exception):
    """A required Secret or key is missing."""


@dataclass
class Secrets:
    """The Secrets of the namespace."""

    by_name: dict[str, Files] = field(default_factory=dict)

    def apply(self, manifest: Object) -> None:
        """Stores a Secret, as `kubectl apply` does."""
        files = {key: base64.b64decode(text) for key, text in manifest.get("data", {}).items()}
        files |= {key: text.encode() for key, text in manifest.get("stringData", {}).items()}
        self.by_name[manifest["metadata"]["name"]] = files

    def chosen(self, source: Object) -> Files:
        """The files that one volume source projects from a Secret."""
        name = source.get("secretName") or source["name"]
        optional = source.get("optional", False)
        secret = self.by_name.get(name)
        if secret is None:
            if optional:
                return {}
            raise Missing(f"secret {name!r} not found")
        items = source.get("items") or [{"key": key, "path": key} for key in secret]
        absent = [item["key"] for item in items if item["key"] not in secret]
        if absent and not optional:
            raise Missing(f"secret {name!r} has no {absent}")
        return {item["path"]: secret[item["key"]] for item in items if item["key"] in secret}


def files_of(volume: Object, secrets: Secrets) -> Files:
    """The files in a volume."""
    if "secret" in volume:
        return secrets.chosen(volume["secret"])
    sources: Iterable[Object] = volume["projected"]["sources"]
    # ConfigMaps are kept among the Secrets.
    chosen = [secrets.chosen(source.get("secret") or source["configMap"]) for source in sources]
    return {path: text for files in chosen for path, text in files.items()}


def show(folder: Path, files: Files, group: int) -> None:
    """Atomically replaces the files in a mounted directory by swapping a symlink, as kubelet does."""
    generation = sum(1 for _ in folder.glob("..v*"))
    fresh = folder / f"..v{generation}"
    fresh.mkdir(parents=True)
    for path, text in files.items():
        (fresh / path).write_bytes(text)
        (fresh / path).chmod(0o440)
        os.chown(fresh / path, 0, group)
        if not (folder / path).is_symlink():
            (folder / path).symlink_to(f"..data/{path}")
    (folder / "..next").symlink_to(fresh.name)
    (folder / "..next").rename(folder / "..data")


def writable(folder: Path, group: int) -> None:
    """Creates a directory writable by the pod's group, keeping any existing contents."""
    folder.mkdir(parents=True, exist_ok=True)
    os.chown(folder, 0, group)
    folder.chmod(0o2775)


def forget(folder: Path) -> None:
    """Removes the directory of a deleted pod."""
    shutil.rmtree(folder, ignore_errors=True)
