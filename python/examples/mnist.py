"""A CNN with batch norm, at sites that each have only some of MNIST's digits.

python mnist.py --data mnist/ --digits 01234
python mnist.py --data mnist/ --digits 56789 '<invitation>'
"""

import argparse
import gzip
from pathlib import Path

import torch
from torch import Tensor, nn
from torch.utils.data import DataLoader, TensorDataset

import murmur_mesh


def read_idx(path: Path, header: int) -> Tensor:
    content = path.read_bytes() if path.exists() else gzip.decompress(path.with_suffix(".gz").read_bytes())
    return torch.frombuffer(bytearray(content), dtype=torch.uint8, offset=header)


def load(folder: Path, split: str) -> tuple[Tensor, Tensor]:
    images = read_idx(folder / f"{split}-images-idx3-ubyte", 16).view(-1, 1, 28, 28)
    return images, read_idx(folder / f"{split}-labels-idx1-ubyte", 8).long()


def block(inputs: int, outputs: int) -> nn.Module:
    return nn.Sequential(nn.Conv2d(inputs, outputs, 3, padding=1), nn.BatchNorm2d(outputs), nn.ReLU(), nn.MaxPool2d(2))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("invitation", nargs="?", help="without one, starts a run")
    parser.add_argument("--data", type=Path, required=True, help="folder with MNIST's four IDX files, gzipped or not")
    parser.add_argument("--digits", default="0123456789", help="the classes that this site trains on")
    parser.add_argument("--steps", type=int, default=1000)
    parser.add_argument("--algorithm", default="pairwise", help="of a new run: also local-sgd, diloco, noloco")
    parser.add_argument("--wait-for", type=int, help="sites that begin together; a founder waits for 2")
    parser.add_argument("--listen", help="a multiaddr, such as /ip4/0.0.0.0/tcp/4001")
    parser.add_argument("--device", default="cuda" if torch.cuda.is_available() else "cpu")
    args = parser.parse_args()

    images, labels = load(args.data, "train")
    own = torch.isin(labels, torch.tensor([int(digit) for digit in args.digits])).nonzero().flatten()
    loader = DataLoader(TensorDataset(images[own], labels[own]), batch_size=32, shuffle=True, drop_last=True)
    model = nn.Sequential(block(1, 16), block(16, 32), nn.Flatten(), nn.Linear(32 * 7 * 7, 10)).to(args.device)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.02)

    options: murmur_mesh.Options = {"wait_for": args.wait_for, "listen": args.listen, "mdns": False}
    options |= {"total_steps": args.steps, "examples": len(own), "skip_steps": True}
    with (
        murmur_mesh.join(model, optimizer, args.invitation, **options)
        if args.invitation
        else murmur_mesh.start(model, optimizer, settings={"averaging.algorithm": args.algorithm}, **options)
    ) as swarm:
        print(f"invitation: {swarm.invitation}", flush=True)
        for batch, targets in swarm.batches(loader):
            loss = nn.functional.cross_entropy(model(batch.to(args.device) / 255), targets.to(args.device))
            loss.backward()
            optimizer.step()
            optimizer.zero_grad()
            swarm.step(loss=loss, tokens=len(batch))

    images, labels = load(args.data, "t10k")
    model.eval()
    with torch.no_grad():
        predicted = torch.cat([model(batch.to(args.device) / 255).argmax(1).cpu() for batch in images.split(250)])
    print(f"accuracy on all ten digits: {(predicted == labels).float().mean():.4f}")


if __name__ == "__main__":
    main()
