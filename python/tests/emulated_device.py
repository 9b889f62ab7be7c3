"""A torch device named "emu" that computes real values on the CPU. Import it first, in a process of its own.

Its tensors are plain `torch.Tensor`s, so `type(t) is Tensor`, views, autograd and fused optimizers behave as on a GPU.
It refuses `.numpy()` and operands on mixed devices. `rules` adds Apple's limits and a memory limit, and counts.
It relies on private parts of torch 2.16, and shows nothing about real kernels or drivers.
"""

import threading
import weakref
from collections import Counter
from dataclasses import dataclass, field

import torch
from torch.utils import backend_registration
from torch.utils._pytree import tree_leaves, tree_map

aten = torch.ops.aten
HOST = torch.device("cpu")
HOST_KEYS = torch._C.DispatchKeySet(torch._C.DispatchKey.CPU)
VIEWS = {aten.as_strided, aten.view, aten._reshape_alias, aten.unfold, aten.view_as_real, aten.view_as_complex}
TAKE_HOST_INDICES = {aten.index, aten.index_put_, aten._index_put_impl_}
TOTAL_BYTES = 8 * 10**9


@dataclass
class Rules:
    like_mps: bool = False
    """No float64, and no kernels from murmur's threads."""
    capacity: float = float("inf")
    allocated: int = 0
    waits: Counter = field(default_factory=Counter)
    """Copies to or from the host, by the name of the thread. Each waits for all that was queued before it."""
    copied: Counter = field(default_factory=Counter)
    """Their bytes, by target: "cpu" or "emu"."""


rules = Rules()


def synchronize(*_):
    rules.waits[threading.current_thread().name] += 1


class Module(backend_registration._DummyBackendModule):
    synchronize = staticmethod(synchronize)

    def get_amp_supported_dtype(self):
        return [torch.float16, torch.bfloat16]

    def get_rng_state(self, *_):
        return torch.get_rng_state()

    def set_rng_state(self, state, *_):
        torch.set_rng_state(state)

    def set_per_process_memory_fraction(self, fraction):
        rules.capacity = fraction * TOTAL_BYTES

    def empty_cache(self):
        pass

    def device(self, _):
        return torch.cuda.device(-1)  # a context that does nothing


backend_registration._setup_privateuseone_for_python_backend("emu", Module())
DEVICE = torch.device("emu", 0)


def is_emulated(value):
    return isinstance(value, torch.Tensor) and value.device.type == "emu"


def release(storage):
    rules.allocated -= storage.nbytes()


def point(tensor, storage, like):
    where = like.storage_offset(), like.shape, like.stride()
    return aten.set_.source_Storage_storage_offset.redispatch(HOST_KEYS, tensor, storage, *where)


def on_host(tensor):
    """The same memory as a CPU tensor."""
    if tensor.numel() == 0:
        return torch.empty(tensor.shape, dtype=tensor.dtype, device=HOST)
    own = tensor.untyped_storage()
    storage = torch._C._construct_storage_from_data_pointer(own.data_ptr(), HOST, own.nbytes())
    return point(torch.empty(0, dtype=tensor.dtype, device=HOST), storage, tensor)


def on_device(host, into=None):
    """The same memory as a tensor of the device."""
    own = host.untyped_storage()
    if rules.like_mps and host.dtype == torch.float64:
        raise TypeError("emu has no float64")
    if rules.allocated + own.nbytes() > rules.capacity:
        raise torch.OutOfMemoryError(f"emu out of memory. Tried to allocate {own.nbytes()} bytes")
    storage = torch._C._construct_storage_from_data_pointer(own.data_ptr(), DEVICE, own.nbytes())
    rules.allocated += own.nbytes()
    weakref.finalize(storage, release, own).atexit = False  # keeps `own` for as long as `storage` lives
    return point(torch._C._acc.create_empty_tensor((0,), host.dtype) if into is None else into, storage, host)


def compute(op, *args, **kwargs):
    packet = op.overloadpacket
    if packet in VIEWS or packet is aten.set_:
        return op.redispatch(HOST_KEYS, *args, **kwargs)
    if rules.like_mps and threading.current_thread().name == "murmur":
        raise RuntimeError(f"{op} was called from a second thread")
    tensors = [each for each in tree_leaves((args, kwargs)) if isinstance(each, torch.Tensor)]
    hosts = {id(each): on_host(each) for each in tensors if is_emulated(each)}
    if packet is aten._copy_from:
        source, target = args[:2]
        if source.device != target.device:
            synchronize()
            rules.copied[target.device.type] += (target if is_emulated(target) else source).nbytes
        hosts.get(id(target), target).copy_(hosts.get(id(source), source))
        return target
    if packet in (aten._local_scalar_dense, aten.equal, aten.nonzero):
        synchronize()
    checked = tensors[:1] if packet in TAKE_HOST_INDICES else tensors
    if any(not is_emulated(each) and each.dim() > 0 for each in checked):
        raise RuntimeError(f"{op} got tensors on both emu and cpu")
    args, kwargs = tree_map(lambda x: HOST if isinstance(x, torch.device) else hosts.get(id(x), x), (args, kwargs))
    if not torch._C._should_allow_numbers_as_tensors(packet.__name__):  # the dispatcher has unwrapped them
        pairs = zip(args, op._schema.arguments, strict=False)
        args = [torch.tensor(x) if isinstance(x, int | float) and str(a.type) == "Tensor" else x for x, a in pairs]
    if packet is aten.histc and not args[0].is_floating_point():  # Only GPUs have this kernel for integers.
        return on_device(op(args[0].float(), *args[1:], **kwargs).to(args[0].dtype))
    given = {id(hosts[id(each)]): each for each in tensors if is_emulated(each)}

    def returned(value):
        if not isinstance(value, torch.Tensor):
            return value
        own = given.get(id(value))
        return own if own is not None and own.shape == value.shape else on_device(value, own)

    return tree_map(returned, op(*args, **kwargs))


def clone_storage(storage, usual=torch.UntypedStorage.clone):
    """`copy.deepcopy` clones storages, for which the device has no allocator."""
    if storage.device.type != "emu":
        return usual(storage)
    host = torch._C._construct_storage_from_data_pointer(storage.data_ptr(), HOST, storage.nbytes())
    return on_device(torch.empty(0, dtype=torch.uint8, device=HOST).set_(host).clone()).untyped_storage()


torch.UntypedStorage.clone = clone_storage
library = torch.library.Library("_", "IMPL")
library.fallback(compute, "PrivateUse1")
overrides = torch.library.Library("aten", "IMPL")
for op in aten.convolution.default, aten.convolution_backward.default:
    overrides.impl(op, lambda *args, op=op, **kwargs: compute(op, *args, **kwargs), "PrivateUse1")
