"""Three sites with different MNIST digits, sizes and speeds, under murmur and under Flower (`pip install flwr`).

Both run one process a site over loopback, with the same loop: four epochs of AdamW with a linear decay. Sleeps stand
for the time of a step. Prints accuracy on all digits, seconds from the first step to the result, and megabytes sent.
"""

import argparse
import gzip
import json
import multiprocessing
import os
import socket
import tempfile
import time
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn

import murmur_mesh

os.environ |= {"FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1", "FLWR_LOG_LEVEL": "ERROR"}
DIGITS, EPOCHS, BATCH, TRAINING = [(0, 1, 2, 3), (4, 5, 6), (7, 8, 9)], 4, 16, 8000
CASES = {  # examples and seconds a step, for each site
    "equal": ((1600, 1600, 1600), (0.1, 0.1, 0.1)),
    "speed": ((1600, 1600, 1600), (0.01, 0.04, 0.2)),
    "size": ((3200, 1200, 400), (0.1, 0.1, 0.1)),
    "both": ((3200, 1200, 400), (0.01, 0.1, 0.6)),
}
fork = multiprocessing.get_context("fork")


class Task:
    """Made before the fork, so that every site begins with the same model."""

    def __init__(self, args: argparse.Namespace) -> None:
        def read(name: str, header: int) -> Tensor:
            (path,) = args.data.glob(f"*t10k-{name}-ubyte.gz")
            return torch.frombuffer(bytearray(gzip.decompress(path.read_bytes())), dtype=torch.uint8, offset=header)

        order = torch.randperm(10000, generator=torch.Generator().manual_seed(args.seed))
        self.images, self.labels = (
            read("images-idx3", 16).view(-1, 784)[order] / 255,
            read("labels-idx1", 8).long()[order],
        )
        sizes, pauses = CASES[args.case]
        self.pauses = [0 if args.no_sleep else pause for pause in pauses]
        owned = [torch.isin(self.labels[:TRAINING], torch.tensor(digits)).nonzero()[:, 0] for digits in DIGITS]
        self.rows = [rows[:size] for rows, size in zip(owned, sizes, strict=True)]
        self.steps = [EPOCHS * len(rows.split(BATCH)) for rows in self.rows]
        torch.manual_seed(args.seed)
        self.model = nn.Sequential(nn.Linear(784, 64), nn.ReLU(), nn.Linear(64, 10))
        self.optimizer = torch.optim.AdamW(self.model.parameters(), 0.003)
        self.began = fork.Value("d", 0)  # the first step of the last site to arrive

    def train(self, site: int) -> Iterator[float]:
        self.began.value = time.time()
        rows = self.rows[site]
        schedule = torch.optim.lr_scheduler.LinearLR(self.optimizer, 1, 0.02, self.steps[site])
        for batch in [each for _ in range(EPOCHS) for each in rows[torch.randperm(len(rows))].split(BATCH)]:
            loss = nn.functional.cross_entropy(self.model(self.images[batch]), self.labels[batch])
            loss.backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            schedule.step()
            time.sleep(self.pauses[site])
            yield loss.item()

    def result(self) -> dict[str, float]:
        right = self.model(self.images[TRAINING:]).argmax(1) == self.labels[TRAINING:]
        return {"accuracy": right.float().mean().item(), "seconds": time.time() - self.began.value}

    def arrays(self) -> list[Any]:
        return [value.numpy().copy() for value in self.model.state_dict().values()]

    def load(self, arrays: list[Any]) -> None:
        self.model.load_state_dict(dict(zip(self.model.state_dict(), map(torch.tensor, arrays), strict=True)))


def with_murmur(task: Task, args: argparse.Namespace) -> dict[str, float]:
    invitations, results = fork.Queue(), fork.Queue()

    def site(index: int, root: str) -> None:
        options: murmur_mesh.Options = {"wait_for": 3, "mdns": False, "listen": "/ip4/127.0.0.1/tcp/0", "quiet": True}
        options |= {"directory": f"{root}/{index}", "total_steps": task.steps[index], "examples": len(task.rows[index])}
        with (
            murmur_mesh.join(task.model, task.optimizer, invitations.get(), **options)
            if index
            else murmur_mesh.start(
                task.model, task.optimizer, settings={"averaging.every": args.every or "auto"}, **options
            )
        ) as swarm:
            for _ in range(0 if index else 2):
                invitations.put(swarm.invitation)
            for loss in task.train(index):
                swarm.step(loss, BATCH)
        results.put(task.result())

    with tempfile.TemporaryDirectory() as root:
        for index in range(3):
            fork.Process(target=site, args=(index, root), daemon=True).start()
        ends = [results.get(timeout=900) for _ in range(3)]
        events = [
            json.loads(line) for log in Path(root).glob("*/events.jsonl") for line in log.read_text().splitlines()
        ]
    return {
        "accuracy": min(end["accuracy"] for end in ends),
        "seconds": max(end["seconds"] for end in ends),
        "megabytes": sum(event["bytesSent"] for event in events if event["type"] == "exchange") / 1e6,
    }


def with_flower(task: Task, args: argparse.Namespace) -> dict[str, float]:
    """Each round is an equal share of every site's steps. Sites keep their optimizers' state between rounds."""
    import flwr

    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    listening = fork.Event()

    def site(index: int) -> None:
        losses, steps = task.train(index), task.steps[index]
        shares = (steps * (i + 1) // args.rounds - steps * i // args.rounds for i in range(args.rounds))

        class Client(flwr.client.NumPyClient):
            def fit(self, parameters: list[Any], config: object) -> tuple[list[Any], int, dict[str, Any]]:
                task.load(parameters)
                list(islice(losses, next(shares)))
                return task.arrays(), len(task.rows[index]) if args.by_examples else 1, {}

        listening.wait()
        flwr.client.start_client(server_address=address, client=Client().to_client(), insecure=True)

    result: dict[str, float] = {}

    def after_round(number: int, arrays: list[Any], _: object) -> None:
        listening.set()
        if number == args.rounds:
            task.load(arrays)
            result.update(task.result())

    for index in range(3):
        fork.Process(target=site, args=(index,), daemon=True).start()
    common = {"min_fit_clients": 3, "min_available_clients": 3, "fraction_evaluate": 0, "evaluate_fn": after_round}
    common["initial_parameters"] = flwr.common.ndarrays_to_parameters(task.arrays())
    strategies = flwr.server.strategy
    strategy = strategies.FedAvg(**common) if args.system == "fedavg" else strategies.FedAdam(eta=args.eta, **common)
    flwr.server.start_server(server_address=address, config=flwr.server.ServerConfig(args.rounds), strategy=strategy)
    # The model in float32, to and from each site in each round.
    return {**result, "megabytes": 2 * 3 * args.rounds * sum(array.nbytes for array in task.arrays()) / 1e6}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="folder with MNIST's two gzipped t10k files")
    parser.add_argument("system", choices=["murmur", "fedavg", "fedadam"])
    parser.add_argument("case", choices=CASES)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--every", type=int, help="murmur's steps between exchanges; by default automatic")
    parser.add_argument("--rounds", type=int, default=100, help="of Flower")
    parser.add_argument("--by-examples", action="store_true", help="Flower weighs sites by examples instead of equally")
    parser.add_argument("--eta", type=float, default=0.01, help="FedAdam's server rate")
    parser.add_argument("--no-sleep", action="store_true", help="for tuning Flower, whose result ignores speeds")
    args = parser.parse_args()
    torch.set_num_threads(1)
    result = (with_murmur if args.system == "murmur" else with_flower)(Task(args), args)
    print(json.dumps({key: round(value, 3) for key, value in result.items()}))


if __name__ == "__main__":
    main()
