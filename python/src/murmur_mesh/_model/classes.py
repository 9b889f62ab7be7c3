"""The classes that a loader's data set names. Sites that number them differently would teach the model nonsense."""

import hashlib
from collections.abc import Iterator, Mapping
from itertools import zip_longest
from typing import Any

from torch.utils.data import DataLoader, Dataset

from .._base.errors import MODEL_MISMATCH, MurmurError
from .._tensors.entry import Entry
from .._tensors.sharding import is_a

# What fits into a site's report. The rest is compared by a checksum.
MOST_NAMES, LONGEST_NAME = 128, 48
DEEPEST = 16
# Where loaders, progress bars, Subset, ConcatDataset and wrappers such as Lightning's keep what they wrap.
INNER = "dataset", "datasets", "subset", "iterable", "iterables"


def classes_of(loader: object, entries: list[Entry]) -> list[str]:
    """In the order of their numbers. Empty if the data names none, or if the site has a head of its own."""
    names = [name for each in dict.fromkeys(_lists(loader, DEEPEST)) for name in each]
    matrices = [entry for entry in entries if entry.role in ("trained", "local") and entry.get().dim() > 1]
    if any(each.role == "local" and (each is matrices[-1] or len(each.get()) == len(names)) for each in matrices):
        return []
    if len(names) > MOST_NAMES:
        rest = names[MOST_NAMES - 1 :]
        names[MOST_NAMES - 1 :] = [f"one of {len(rest)} more, with the checksum {_checksum(rest)}"]
    return [name if len(name) <= LONGEST_NAME else f"{name[: LONGEST_NAME - 9]}~{_checksum(name)}" for name in names]


def require_classes(own: list[str], expected: list[str], site: str) -> None:
    for number, names in enumerate(zip_longest(own, expected)):
        if names[0] != names[1]:
            here, there = ("missing" if name is None else repr(name) for name in names)
            raise MurmurError(
                f"This site's classes differ from the run's: class {number} is {here} here and {there} at {site}. "
                "Give every data set the same classes in the same order, or, if the numbers mean the same, pass the "
                "same labels=[...] at every site",
                MODEL_MISMATCH,
            )


def _lists(data: Any, depth: int) -> Iterator[tuple[str, ...]]:
    """One for each data set that names its classes. A wrapper's own list overrides those of what it wraps."""
    if own := _named(data):
        yield own
    elif depth > 0:
        for each in _wrapped(data):
            yield from _lists(each, depth - 1)


def _named(data: Any) -> tuple[str, ...]:
    if isinstance(numbers := getattr(data, "class_to_idx", None), Mapping):
        names = sorted(numbers, key=numbers.__getitem__)
    elif isinstance(features := getattr(data, "features", None), Mapping):  # of Hugging Face's datasets
        names = next((features[key].names for key in ("label", "labels") if is_a(features.get(key), "ClassLabel")), [])
    else:
        names = getattr(data, "classes", [])
        names = names.tolist() if hasattr(names, "tolist") else names
    if not isinstance(names, list | tuple) or len(set(map(str, names))) < len(names):  # a label for each example
        return ()
    return tuple(map(str, names))


def _wrapped(data: Any) -> list[object]:
    if isinstance(data, dict | list | tuple):  # several of them, unless it holds the examples themselves
        parts = data.values() if isinstance(data, dict) else data
        first = next(iter(parts), None)
        return list(parts) if isinstance(first, Dataset | DataLoader) or _named(first) else []
    by_name = [each for name in INNER if (each := getattr(data, name, None)) is not None]
    return by_name or [each for each in getattr(data, "__dict__", {}).values() if isinstance(each, Dataset)]


def _checksum(names: object) -> str:
    return hashlib.sha256(ascii(names).encode()).hexdigest()[:8]
