import subprocess
import sys
from pathlib import Path

import murmur_mesh

ROOT = Path(__file__).parents[2]


def test_the_api_reference_is_current_and_complete() -> None:
    page = (ROOT / "docs/reference/api/python.md").read_text(encoding="utf-8")
    generated = subprocess.check_output([sys.executable, ROOT / "python/api_reference.py"], text=True)
    assert page == generated, "Regenerate it with: npm run docs:api"
    assert [name for name in murmur_mesh.__all__ if f"## [{name}]" not in page] == []
