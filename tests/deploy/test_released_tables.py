"""An upgrade keeps the tables that a released version wrote, without a setting for their engine."""

from pathlib import Path

import pytest
from test_released import LEVELS, Server, extract, site_settings

# These builds encrypted the keys of rows in another way, so every later one has rebuilt their tables.
OTHER_ENCRYPTION = ["ed42646", "f63cc04"]


def generations(data: Path) -> dict[Path, str]:
    """Returns each generation of files (a rebuild starts a new one), and the first word of its engine's marker."""
    found = data.glob("tables/**/shelf-*/generation-*")
    return {path: (path.parent / "marker").read_text().split()[0] for path in found}


def engines(data: Path) -> set[str]:
    return set(generations(data).values())


@pytest.mark.parametrize("archive", ["13232bd", "302eee72-sled", *LEVELS])
def test_upgrade_keeps_the_engine_and_the_tables(facteur: Path, archive: str, tmp_path: Path) -> None:
    extract(archive, tmp_path)
    data, settings = tmp_path / "old", {}
    if archive in LEVELS:
        data, settings = tmp_path / "site/data", site_settings(tmp_path / "site")
        settings.pop("storage.engine", None)
    before, engine = generations(data), engines(data)
    assert len(engine) == 1
    with Server(facteur, data, settings).running():
        assert engines(data) == engine
        assert (generations(data) == before) == (archive not in OTHER_ENCRYPTION)
