"""Results in JSON lines, so that a table resumes, and checkouts share the arms that do not depend on them."""

import hashlib
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

Result = dict[str, Any]


def source_digest(checkout: Path) -> str:
    """Unlike a commit, it changes with uncommitted edits, and not with the docs."""
    folders = [checkout / "python/src/murmur_mesh", checkout / "src", checkout / "assembly"]
    files = [path for folder in folders for path in sorted(folder.rglob("*")) if path.suffix in (".py", ".ts", ".js")]
    return hashlib.sha256(b"".join(path.read_bytes() for path in files if path.is_file())).hexdigest()[:8]


def stored_or_run(path: Path, key: dict[str, object], run: Callable[[], Result]) -> Result:
    """A failure raises and is not stored, so the next table tries it again."""
    for record in map(json.loads, path.read_bytes().splitlines() if path.exists() else []):
        if key.items() <= record.items():
            return record
    print("{row}, seed {seed}: {arm} at rate {rate}".format_map(key), file=sys.stderr)
    began, used = time.monotonic(), cpu_seconds()
    record = key | run() | {"seconds": round(time.monotonic() - began), "cpu_seconds": round(cpu_seconds() - used)}
    print("  accuracy {accuracy:.1%}, loss {loss:.3f}, in {seconds} s".format_map(record), file=sys.stderr)
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(json.dumps(record) + "\n")
    return record


def cpu_seconds() -> float:
    """Of this process and its descendants that have ended."""
    return sum(os.times()[:4])
