"""Waits to be killed while a forked DataLoader worker holds a copy of the peer's socket."""

import multiprocessing
import signal

from support import LOCAL, network
from torch.utils.data import DataLoader

import murmur_mesh

with murmur_mesh.start(network(), None, **LOCAL) as swarm:
    for _ in DataLoader(range(100), num_workers=1, multiprocessing_context="fork"):
        swarm.step(1.0)
        print(
            f"\npids {swarm._connection.session.peer.process.pid} {multiprocessing.active_children()[0].pid}\n",
            end="",
            flush=True,
        )
        signal.pause()
