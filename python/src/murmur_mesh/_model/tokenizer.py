"""Describes a site's tokenizer, which gives the rows of an embedding their meaning."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from torch import nn

from .._base.errors import MurmurError
from .._tensors.entry import Entry

# Bytes of JSON. A message to the peer holds 16 MiB, and the model's constants need their share.
LARGEST_VOCABULARY = 8 * 2**20


def find_tokenizer(*holders: object) -> object | None:
    """The first tokenizer or processor among these objects and their attributes `processor` and `tokenizer`."""
    for holder in holders:
        for each in (getattr(holder, "processor", None), holder, getattr(holder, "tokenizer", None)):
            if _by_id(_vocabulary(each)):
                return each
    return None


def describe_tokenizer(tokenizer: object | None, model: nn.Module, entries: list[Entry]) -> dict[str, Any]:
    """`tokens` and `chatTemplate` of docs/reference/external-trainers.md."""
    if tokenizer is None or _has_local_embeddings(model, entries):
        return {}
    templates = (getattr(each, "chat_template", None) for each in (tokenizer, getattr(tokenizer, "tokenizer", None)))
    template = next(filter(None, templates), None)
    return {"tokens": _tokens(tokenizer), **({"chatTemplate": _template_digest(template)} if template else {})}


def _vocabulary(tokenizer: object) -> object:
    for each in (tokenizer, getattr(tokenizer, "tokenizer", None)):  # a processor holds its tokenizer
        # The base class in transformers only declares this method, and a user's own may mean something else.
        with suppress(NotImplementedError, TypeError):
            if get_vocab := getattr(each, "get_vocab", None):
                return get_vocab()
    return None


def _by_id(vocabulary: object) -> dict[int, str]:
    """Empty for what is no vocabulary. Sorting makes all sites choose the same token where several share an id."""
    if isinstance(vocabulary, Sequence) and not isinstance(vocabulary, str | bytes):
        return dict(enumerate(map(str, vocabulary)))
    if isinstance(vocabulary, Mapping) and all(hasattr(each, "__index__") for each in vocabulary.values()):
        return dict(sorted((int(each), str(token)) for token, each in vocabulary.items() if each >= 0))
    return {}


def _tokens(tokenizer: object) -> list[str]:
    """Each token at the place of its id. A vocabulary that is too large for a message becomes a single checksum."""
    if not (by_id := _by_id(_vocabulary(tokenizer) or tokenizer)):
        raise MurmurError(
            "Expected tokenizer to have get_vocab(), or to be a dictionary from tokens to ids or a list of tokens, "
            f"got {type(tokenizer).__name__}"
        )
    count = max(by_id) + 1
    if len(json.dumps(list(by_id.values()))) + len('"", ') * (count - len(by_id)) > LARGEST_VOCABULARY:
        return [f"{count} tokens with the checksum {_digest(by_id)}"]
    return [by_id.get(each, "") for each in range(count)]


def _template_digest(template: object) -> str:
    """Jinja reads all line ends alike and drops the last one, so a file that was saved on Windows is no other."""
    named = template if isinstance(template, Mapping) else {"default": template}
    return _digest({name: str(text).replace("\r\n", "\n").removesuffix("\n") for name, text in named.items()})


def _digest(content: object) -> str:
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:16]


def _has_local_embeddings(model: nn.Module, entries: list[Entry]) -> bool:
    """Sites that keep their embeddings to themselves may each have a vocabulary of their own."""
    if not (local := {entry.get() for entry in entries if entry.role == "local"}):
        return False
    owner = next((each for each in model.modules() if hasattr(each, "get_input_embeddings")), None)
    with suppress(NotImplementedError):  # transformers cannot find the embeddings of every model
        found = (getattr(owner, f"get_{end}_embeddings", lambda: None)() for end in ("input", "output"))
        layers = [each for each in found if isinstance(each, nn.Module)]
        return bool(layers) and all(local.intersection(each.parameters()) for each in layers)
    return False
