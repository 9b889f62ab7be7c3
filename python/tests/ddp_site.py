"""One rank of a site under torchrun. Fails as soon as the ranks' parameters differ."""

import sys

import torch
import torch.distributed as dist
from support import LOCAL, network, train_step, until, vector

import murmur_mesh

dist.init_process_group("gloo")
rank = dist.get_rank()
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
