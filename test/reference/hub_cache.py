"""Finds cached files with huggingface_hub, offline, and reports faults of the cache."""

import json
import sys

from huggingface_hub import hf_hub_download, scan_cache_dir


def main() -> None:
    request = json.load(sys.stdin)
    cache = request["cache"]
    paths = [
        hf_hub_download(
            request["repository"],
            name,
            cache_dir=cache,
            local_files_only=True,
        )
        for name in request["files"]
    ]
    warnings = [str(warning) for warning in scan_cache_dir(cache).warnings]
    json.dump({"paths": paths, "warnings": warnings}, sys.stdout)


if __name__ == "__main__":
    main()
