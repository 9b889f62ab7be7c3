"""A site for .ci/windows. Arguments: its directory, and an invitation or none; only a new run waits for a partner."""

import hashlib
import sys
from pathlib import Path

import murmur_mesh
import torch

directory, *invitation = sys.argv[1:]
model = torch.nn.Linear(1024, 1100)  # more than one frame of the bridge
optimizer = torch.optim.AdamW(model.parameters())
is_resumed = Path(directory).exists()
options: murmur_mesh.Options = {
    "directory": directory,
    "total_steps": 20 if is_resumed else 10,
    "wait_for": 1 if is_resumed else 2,
    "allow_missing": is_resumed,  # it then trains on without its partner
    "listen": "127.0.0.1:0",
    "mdns": False,
    "linger": 1 if is_resumed else 600,
}
with (
    murmur_mesh.join(model, optimizer, invitation[0], **options)
    if invitation
    else murmur_mesh.start(model, optimizer, settings={"heartbeat": {"timeout": 60}}, **options)
) as swarm:
    print(f"invitation {swarm.invitation}\nfrom step {swarm.steps}, {len(optimizer.state)} moments", flush=True)
    for _ in range(10):
        loss = model(torch.randn(4, 1024)).square().mean()
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        swarm.step(loss=loss.item())
print("weights", hashlib.sha256(model.weight.detach().numpy().tobytes()).hexdigest())
