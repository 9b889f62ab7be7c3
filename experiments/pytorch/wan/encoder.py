"""Fine-tunes all weights of MiniLM under Trainer at three sites, each with a third of Banking77's intents.

python experiments/pytorch/wan/encoder.py <folder with train.csv and test.csv> sparse|pairwise|pooled

Steps are padded to a fixed time, and a link needs `--ratio` of them to send one byte a parameter. Needs root and
iproute2. Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
"""

import argparse
import asyncio
import csv
import json
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import torch
import transformers
from slow_network import slow_network

import murmur_mesh

BASE, PARAMETERS = "sentence-transformers/all-MiniLM-L6-v2", 22.7e6
SITES, BATCH, TOKENS = 3, 8, 24

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("data", type=Path)
parser.add_argument("arm", choices=["sparse", "pairwise", "pooled"])
parser.add_argument("--steps", type=int, default=250)
parser.add_argument("--rate", type=float, default=3e-4)
parser.add_argument("--ratio", type=float, default=20)
parser.add_argument("--step-seconds", type=float, default=1.5)
parser.add_argument("--every", type=int, default=125, help="steps between pairwise's exchanges, which sets its bytes")
parser.add_argument("--site", nargs=3, help=argparse.SUPPRESS)
options = parser.parse_args()


class Device(transformers.TrainerCallback):
    """Makes a step take `--step-seconds`, and passes the founder's invitation on."""

    def __init__(self, murmur: murmur_mesh.MurmurCallback, invitation: Path) -> None:
        self._murmur, self._invitation = murmur, invitation
        self.began: list[float] = []
        self.sent: list[int] = []

    def on_step_begin(self, *_: Any, **__: Any) -> None:
        if self._murmur.swarm and not self._invitation.exists():
            self._invitation.with_suffix(".new").write_text(self._murmur.swarm.invitation)
            self._invitation.with_suffix(".new").rename(self._invitation)
        self.began.append(time.monotonic())
        self.sent.append(int(Path("/sys/class/net/eth0/statistics/tx_bytes").read_text()))

    def on_step_end(self, *_: Any, **__: Any) -> None:
        time.sleep(max(0, self.began[-1] + options.step_seconds - time.monotonic()))


def examples(split: str, tokenizer: Any) -> list[dict[str, Any]]:
    with (options.data / f"{split}.csv").open(newline="") as file:
        rows = list(csv.DictReader(file))
    intents = sorted({row["category"] for row in rows})
    return [
        {**tokenizer(row["text"], truncation=True, max_length=TOKENS), "label": intents.index(row["category"])}
        for row in rows
    ]


def train(site: int | None, folder: Path, callbacks: list[Any]) -> float | None:
    """Trains on one site's intents, or on all with the joint batch. Returns the test accuracy, at the first site."""
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.manual_seed(0)
    tokenizer = transformers.AutoTokenizer.from_pretrained(BASE, local_files_only=True)
    model = transformers.AutoModelForSequenceClassification.from_pretrained(BASE, num_labels=77, local_files_only=True)
    arguments = transformers.TrainingArguments(
        str(folder),
        max_steps=options.steps,
        warmup_steps=options.steps // 10,
        learning_rate=options.rate,
        per_device_train_batch_size=BATCH * (SITES if site is None else 1),
        per_device_eval_batch_size=64,
        save_strategy="no",
        disable_tqdm=True,
        use_cpu=True,
    )
    own: Any = [each for each in examples("train", tokenizer) if site in (None, each["label"] % SITES)]
    trainer = transformers.Trainer(model, arguments, train_dataset=own, processing_class=tokenizer, callbacks=callbacks)
    trainer.train()
    if site:
        return None
    test: Any = examples("test", tokenizer)
    predicted: Any = trainer.predict(test)
    return round(float((predicted.predictions.argmax(1) == predicted.label_ids).mean()), 4)


def run_site(site: int, address: str, folder: Path) -> None:
    invitation = folder / "invitation"
    while site and not invitation.exists():
        time.sleep(0.2)
    # A model of this size gets sparse by default.
    settings = {"averaging.algorithm": "pairwise", "averaging.every": options.every}
    murmur = murmur_mesh.MurmurCallback(
        invitation.read_text() if site else None,
        settings=settings if options.arm == "pairwise" and not site else None,
        wait_for=SITES,
        mdns=False,
        listen=f"{address}:4001",
        directory=folder / str(site),
    )
    device = Device(murmur, invitation)
    accuracy = train(site, folder, [device, murmur])
    model = murmur.swarm and murmur.swarm.result and murmur.swarm.result.model[:8]
    loop = {"seconds": round(device.began[-1] - device.began[1]), "MB": round((device.sent[-1] - device.sent[1]) / 1e6)}
    print(json.dumps({"site": site, "accuracy": accuracy, "model": model, "loop": loop}))


async def run_swarm(folder: str) -> None:
    megabits = 8e-6 * PARAMETERS / (options.ratio * options.step_seconds)
    with slow_network([megabits] * SITES, round_trip_ms=50) as hosts:
        commands = [
            [*host.prefix, sys.executable, *sys.argv, "--site", str(site), host.address, folder]
            for site, host in enumerate(hosts)
        ]
        sites = [await asyncio.create_subprocess_exec(*command) for command in commands]
        for ended in asyncio.as_completed([site.wait() for site in sites]):
            if await ended:
                raise SystemExit("A site has failed")


if options.site:
    run_site(int(options.site[0]), options.site[1], Path(options.site[2]))
else:
    transformers.AutoTokenizer.from_pretrained(BASE)  # the sites have no route to the Hub
    transformers.AutoModel.from_pretrained(BASE)
    with tempfile.TemporaryDirectory() as temporary:
        if options.arm == "pooled":
            print(json.dumps({"accuracy": train(None, Path(temporary), [])}))
        else:
            asyncio.run(run_swarm(temporary))
