"""One of two ranks of a site. Fails as soon as the ranks' parameters differ."""

import os
import sys
from pathlib import Path

import torch
import torch.distributed as dist
from support import LOCAL, network, train_step, until, vector

import murmur_mesh

rank = int(sys.argv[2])
# What torchrun sets. Its own store would listen on all addresses.
os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="2", LOCAL_WORLD_SIZE="2")
dist.init_process_group("gloo", Path("store").absolute().as_uri(), rank=rank, world_size=2)
model = torch.nn.parallel.DistributedDataParallel(network(rank))
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)


def step():
    train_step(model, optimizer)
    swarm.step(loss=rank, tokens=4)
    own = torch.nn.utils.parameters_to_vector(model.parameters()).detach()
    leader = own.clone()
    dist.broadcast(leader, src=0)
    assert torch.equal(own, leader)
    return swarm.exchanges >= 10


with murmur_mesh.join(model, optimizer, sys.argv[1], directory="site", evaluate=lambda: rank, **LOCAL) as swarm:
    until(step)
torch.save(vector(model), f"rank-{rank}.pt")
dist.destroy_process_group()
