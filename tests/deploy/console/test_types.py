"""The console's types describe what the REST API sends."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

from .server import NODE, NODE_MODULES, Server
from .texts import SOURCES

# The schemas that have another name in types.js.
SCHEMAS = {
    "Cluster": "ClusterOverview",
    "HistoryPage": "History",
    "MailSession": "Session",
    "Page": "Page_Account",
    "StorageNode": "NodeOverview",
    "Summary": "DomainSummary",
    "Sender": "MatchingSender",
    "Targets": "Forward",
    "Totals": "RemovalPage",
}
# What the console reads, without what it adds. An optional property must exist too, or it would be a typing error.
READ = {"Account": 'Omit<Console.Account, "inventory">', "Page": "Console.Page<{id: string}>"}


def typescript(schema: dict[str, Any]) -> str:
    """The type of a JSON Schema. The server writes `null` for what a schema does not require."""
    if "$ref" in schema:
        return str(schema["$ref"].rpartition("/")[2])
    for keyword, operator in (("oneOf", "|"), ("allOf", "&")):
        if keyword in schema:
            return f"({operator.join(map(typescript, schema[keyword]))})"
    if "enum" in schema:
        return f"({'|'.join(map(json.dumps, schema['enum']))})"
    kind = schema["type"]
    if isinstance(kind, list):
        return f"({'|'.join(typescript(schema | {'type': one}) for one in kind)})"
    if kind == "array":
        return f"{typescript(schema['items'])}[]"
    if kind == "object":
        members = (f"{name}: {typescript(member)}" for name, member in schema.get("properties", {}).items())
        return f"{{{'; '.join(members)}}}"
    return "number" if kind == "integer" else str(kind)


def test_types_agree_with_the_openapi_document(server: Server, tmp_path: Path) -> None:
    schemas = server.call("GET", "/openapi.json")["components"]["schemas"]
    types = (SOURCES / "types.js").read_text()
    names = re.findall(r"\} ([A-Z]\w+)\b", types)
    assert len(names) == types.count("@typedef")
    lines = ['import type * as Console from "./types.js";']
    lines += [f"type {name} = {typescript(schema)};" for name, schema in schemas.items()]
    for name in names:
        read = READ.get(name, f"Console.{name}")
        lines.append(f"export const as{name} = (sent: {SCHEMAS.get(name, name)}): Required<{read}> => sent;")
    (tmp_path / "types.js").write_text(types)
    (tmp_path / "check.ts").write_text("\n".join(lines))
    command = [NODE, NODE_MODULES / ".bin/tsc", "--noEmit", "--strict", "--allowJs", "--lib", "es2024", "check.ts"]
    subprocess.run(command, cwd=tmp_path, check=True)
