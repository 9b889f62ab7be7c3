"""The tensors that are not averaged: constants, which joiners copy, and local ones, which stay at their site."""

import zlib
from base64 import b64decode, b64encode
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn

from .._base.errors import VALUES_INVALID, MurmurError, warn
from .._base.files import MAY_MAP, save_file
from .._model.model import name_of, sample_of
from .._model.roles import Roles, is_binary, is_frozen_layer
from .._tensors.entry import Entry
from .._tensors.ranks import Site
from .._tensors.sharding import is_sharded, local
from .._tensors.transfer import writing

FILE = "local.pt"
SAMPLE = 64
# Larger constants are compared by a sample instead of copied, so that the first message to the peer stays small.
COPIED_VALUES = 2**19
COPIED_BYTES = 2**22


class SiteState:
    def __init__(self, entries: list[Entry], late: list[Entry], site: Site) -> None:
        """`late` are the model's `late_buffers`."""
        self._site = site
        self._entries = {entry.name: entry for entry in entries + late}
        self._constants = [entry for entry in entries if entry.role == "constant"]
        kept = [entry for entry in entries if entry.role == "local" or _is_copied(entry) or _is_mask(entry)] + late
        self._kept = [entry for entry in kept if not is_sharded(entry.get())]
        self._shards = [entry for entry in kept if is_sharded(entry.get())]
        # Running statistics are meant to be replaced on joining. Other buffers may be a site's own choice.
        buffers = [e for e in entries if e.owner is not None and not hasattr(e.owner, "track_running_stats")]
        self._samples = _samples([entry for entry in buffers if entry.role != "local"])

    @property
    def keeps_any(self) -> bool:
        return bool(self._kept or self._shards)

    def lacks_shards(self, directory: Path) -> bool:
        return bool(self._shards) and not (directory / self._site.own_file(FILE)).exists()

    def describe(self) -> dict[str, dict[str, Any]]:
        """The `fixed` tensors of docs/reference/external-trainers.md."""
        fixed: dict[str, dict[str, Any]] = {}
        room = COPIED_BYTES
        for entry in self._constants:
            value = entry.get().detach()
            fixed[entry.name] = {"shape": list(value.shape), "sample": sample_of(value, SAMPLE)}
            if _is_copied(entry) and len(data := b64encode(zlib.compress(_wide(value).numpy().tobytes()))) <= room:
                fixed[entry.name]["data"] = data.decode()
                room -= len(data)
        return fixed

    def copy_constants(self, data: Mapping[str, str], *, has_trained: bool) -> None:
        for name, text in data.items():
            value = self._entries[name].get().detach()
            own = _wide(value)
            try:
                content = bytearray(zlib.decompressobj().decompress(b64decode(text), own.nbytes + 1))
                theirs = torch.frombuffer(content, dtype=own.dtype).view(own.shape).to(value)
            except (zlib.error, ValueError, RuntimeError) as error:
                raise MurmurError(f"The run's copy of {name} is damaged") from error
            if not has_trained:
                assign(value, theirs)
            elif value.numel() > 1 and not torch.equal(value, theirs):
                warn(f"{name} of your checkpoint differs from the run's: if that is meant, pass local=[{name!r}]")

    def resume(self, directory: Path) -> None:
        site, problem = self._site, None
        try:
            whole = _read(directory / FILE, self._kept) if site.is_leader else {}
            shards = _read(directory / site.own_file(FILE), self._shards)
        except MurmurError as error:
            whole, shards, problem = {}, {}, error
        if site.is_leader and not shards and not problem and (other := next(directory.glob("local-*.pt"), None)):
            problem = MurmurError(f"{other} was sharded differently: resume with the same ranks, or move it away")
        if problem := next(filter(None, site.gather(problem)), None):
            raise problem
        for name, value in (site.share_state(whole, torch.device("cpu")) | shards).items():
            entry = self._entries[name]
            if entry.owner is None or is_sharded(entry.get()):
                assign(local(entry.get()), value)
            else:
                set_buffer(entry.owner, name.rpartition(".")[2], value)

    def replace_diverged(self, directory: Path) -> None:
        """The common model cannot mend local tensors, so after NaN they come from the last checkpoint."""
        if self._diverged():
            self.resume(directory)
        if name := self._diverged():
            raise MurmurError(f"{name} holds NaN, and no checkpoint has this local tensor", VALUES_INVALID)

    def _diverged(self) -> str | None:
        names = (entry.name for entry in _made(self._kept + self._shards) if local(entry.get()).isnan().any())
        return next(filter(None, self._site.gather(next(names, None))), None)

    def begin(self, *, is_new: bool) -> None:
        """Called once the model holds the run's values."""
        if is_new and (names := self._changed()):
            warn(
                f"Joining replaced this site's {_listed(names)} with the run's. That is right if the weights depend on "
                "it; name a site's own choice, such as class weights, in local=[...] at every site"
            )
        self._samples = _samples([entry for entry in self._constants if entry.get().is_floating_point()])

    def save(self, directory: Path) -> bool:
        """Returns False if a file could not be written."""
        is_saved = _save(directory / self._site.own_file(FILE), self._shards)
        if not self._site.is_leader:
            return is_saved
        is_saved &= _save(directory / FILE, self._kept)
        if names := self._changed():
            self._samples = {}
            if _is_mask(self._entries[names[0]]):
                warn(f"Training changes {_listed(names)}, a mask: sites share a model only if they end with equal ones")
            else:
                warn(f"Training changes {_listed(names)}, a constant: roles={{{names[0]!r}: 'statistic'}} averages it")
        return is_saved

    def _changed(self) -> list[str]:
        now = _samples([self._entries[name] for name in self._samples])
        return [
            name
            for name, before in self._samples.items()
            if before.shape != now[name].shape or not before.allclose(now[name], rtol=0.01)
        ]


def late_buffers(model: nn.Module, roles: Roles) -> list[Entry]:
    """Buffers that a site keeps although they are no entries: those without values so far, and unsaved local ones."""
    found = []
    for path, module in model.named_modules():
        for key, value in module._buffers.items():
            name = name_of(path, key)
            if key in module._non_persistent_buffers_set:
                is_kept = roles.of([name]) == "local"
            elif value is None:  # In PyTorch's own layers, that says that an option is off.
                is_kept = not type(module).__module__.startswith("torch.")
            else:
                is_kept = not nn.parameter.is_lazy(value) and value.numel() == 0
            if is_kept:
                found.append(Entry(name, partial(getattr, module, key, None), "local", module))
    return found


def set_buffer(owner: nn.Module, key: str, value: Tensor) -> None:
    """Also takes the value's shape, which a buffer may get or change in training."""
    present = getattr(owner, key)
    if present is None or present.shape != value.shape:
        beside = next(iter([present] if present is not None else owner.parameters()), value)
        setattr(owner, key, value.to(beside.device, copy=True))
    else:
        assign(present, value)


def _made(entries: list[Entry]) -> list[Entry]:
    """Without buffers that are None."""
    return [entry for entry in entries if isinstance(entry.get(), Tensor) and not entry.get().is_meta]


def _save(path: Path, entries: list[Entry]) -> bool:
    tensors = {entry.name: local(entry.get()).to("cpu", copy=True) for entry in _made(entries)}
    # As with the peer's checkpoints, a diverged model does not replace the last good one.
    if tensors and not any(value.isnan().any() for value in tensors.values()):
        return save_file(tensors, path, "The site's local tensors")
    return True


def _read(path: Path, entries: list[Entry]) -> dict[str, Tensor]:
    if not entries or not path.exists():
        return {}
    try:
        saved = torch.load(path, map_location="cpu", weights_only=True, mmap=MAY_MAP)
        return {entry.name: _fitted(saved[entry.name], entry) for entry in entries if entry.name in saved}
    except Exception:  # torch.load has no error type of its own
        message = f"{path} is damaged or of another model: move it away to start the local tensors afresh"
        raise MurmurError(message) from None


def _fitted(saved: Tensor, entry: Entry) -> Tensor:
    """Only a buffer may have another shape than the script has just built."""
    may_differ = entry.owner is not None and not is_sharded(entry.get())
    return saved if may_differ else saved.reshape(local(entry.get()).shape)


def _is_mask(entry: Entry) -> bool:
    """Training may change a mask of any size, as pruning does, and no checkpoint of the peer holds it."""
    is_buffer = entry.role == "constant" and entry.owner is not None and not is_frozen_layer(entry.owner)
    return is_buffer and entry.get().is_floating_point() and is_binary(entry.get())


def _is_copied(entry: Entry) -> bool:
    is_base = entry.owner is not None and is_frozen_layer(entry.owner)
    return entry.role == "constant" and not is_base and entry.get().numel() <= COPIED_VALUES


def assign(tensor: Tensor, value: Tensor) -> None:
    if not torch.equal(tensor, value.to(tensor)):  # an expanded tensor, such as position ids, cannot be written
        with writing(tensor):
            tensor.detach().copy_(value)


def _wide(value: Tensor) -> Tensor:
    """In one type for all precisions, which may differ between sites."""
    return value.detach().cpu().to(torch.float64 if value.is_floating_point() else torch.int64)


def _samples(entries: list[Entry]) -> dict[str, Tensor]:
    return {entry.name: torch.tensor(sample_of(entry.get(), SAMPLE)) for entry in entries}


def _listed(names: list[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
