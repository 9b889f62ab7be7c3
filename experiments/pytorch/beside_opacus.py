"""Private fine-tuning on nine intents of Banking77 at epsilon 8: murmur's defaults beside Opacus with PEFT.

    python experiments/pytorch/beside_opacus.py <folder with train.csv and test.csv> <output folder> murmur|opacus

Both get the same examples, epsilon, delta, expected batch and steps. The noise is not seeded.
Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
"""

import argparse
import csv
import json
import subprocess
from pathlib import Path
from typing import Any

import peft
import torch
from opacus import GradSampleModule
from opacus.accountants.utils import get_noise_multiplier
from opacus.optimizers import DPOptimizer
from opacus.utils.uniform_sampler import UniformWithReplacementSampler
from torch.nn.functional import cross_entropy
from torch.nn.utils.rnn import pad_sequence
from transformers import AutoModelForCausalLM, AutoTokenizer, get_linear_schedule_with_warmup

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
SYSTEM = "Intent"  # The template's own system message is longer than most questions.
EPSILON, BATCH, CLIP, MICRO_BATCH = 8, 64, 0.1, 8

Rows = list[list[str]]
Example = tuple[list[int], list[int]]


def read(folder: Path) -> dict[str, Rows]:
    def rows(name: str) -> Rows:
        with (folder / name).open(encoding="utf-8", newline="") as file:
            _, *found = csv.reader(file)
        intents = sorted({intent for _, intent in found})[1::8][:9]
        return [row for row in found if row[1] in intents]

    given = rows("train.csv")
    return {"train": [row for i, row in enumerate(given) if i % 75], "held": given[::75], "test": rows("test.csv")}


def with_murmur(data: dict[str, Rows], out: Path, steps: int) -> dict[str, Any]:
    def murmur(*args: str) -> Any:
        command = ["node", str(Path(__file__).resolve().parents[2] / "bin/murmur.js"), *args, "--threads=1", "--json"]
        return json.loads(subprocess.check_output(command, cwd=out).splitlines()[-1])

    out.mkdir(parents=True, exist_ok=True)
    for name, rows in data.items():
        with (out / f"{name}.csv").open("w", encoding="utf-8", newline="") as file:
            csv.writer(file).writerows([["prompt", "completion"], *rows])
    files = ["--data=train.csv", "--validation=held.csv", "--directory=run", f"--set=data.system={SYSTEM}"]
    murmur("train", f"--base={BASE}", f"--steps={steps}", f"--privacy=epsilon={EPSILON}", *files)
    noise = json.loads((out / "run/privacy.json").read_text())["spent"][0]["noise"]
    return {"noise": noise, "exactMatch": murmur("evaluate", "run", "--data=test.csv")["metrics"]["exactMatch"]}


def encode(tokenizer: Any, question: str, intent: str) -> Example:
    messages = [{"role": "system", "content": SYSTEM}, {"role": "user", "content": question}]
    prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, tokenize=False)
    return tokenizer.encode(prompt), [*tokenizer.encode(intent), tokenizer.eos_token_id]


def micro_batches(examples: list[Example]) -> list[list[Example]]:
    ordered = sorted(examples, key=lambda example: sum(map(len, example)))
    return [ordered[i : i + MICRO_BATCH] for i in range(0, len(ordered), MICRO_BATCH)]


def predict(model: Any, examples: list[Example]) -> list[tuple[torch.Tensor, torch.Tensor]]:
    """The logits and the tokens of each answer."""
    inputs = pad_sequence([torch.tensor(prompt + answer[:-1]) for prompt, answer in examples], batch_first=True)
    hidden = model.model(inputs, use_cache=False).last_hidden_state
    rows = [hidden[i, len(prompt) - 1 :][: len(answer)] for i, (prompt, answer) in enumerate(examples)]
    logits = model.lm_head(torch.cat(rows)).split([len(row) for row in rows])
    return [(logits[i], torch.tensor(answer)) for i, (_, answer) in enumerate(examples)]


def with_opacus(data: dict[str, Rows], steps: int, learning_rate: float) -> dict[str, Any]:
    torch.set_num_threads(1)
    tokenizer = AutoTokenizer.from_pretrained(BASE)
    train, test = ([encode(tokenizer, *row) for row in data[name]] for name in ("train", "test"))
    model = AutoModelForCausalLM.from_pretrained(BASE, dtype=torch.float32)
    lora = peft.get_peft_model(model, peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear"))
    private = GradSampleModule(lora.train())
    rate = BATCH / len(train)
    noise = get_noise_multiplier(
        target_epsilon=EPSILON, target_delta=0.1 / len(train), sample_rate=rate, steps=steps, accountant="prv"
    )
    adam = torch.optim.AdamW([p for p in lora.parameters() if p.requires_grad], learning_rate, betas=(0.5, 0.95))
    schedule = get_linear_schedule_with_warmup(adam, 0, steps)
    optimizer = DPOptimizer(adam, noise_multiplier=noise, max_grad_norm=CLIP, expected_batch_size=BATCH)
    for step, drawn in enumerate(UniformWithReplacementSampler(num_samples=len(train), sample_rate=rate, steps=steps)):
        parts = micro_batches([train[i] for i in drawn])
        total = 0.0
        for part in parts:
            losses = torch.stack([cross_entropy(*each) for each in predict(model, part)])
            losses.mean().backward()
            optimizer.signal_skip_step(part is not parts[-1])
            optimizer.step()
            optimizer.zero_grad()
            total += losses.sum().item()
        schedule.step()
        print(json.dumps({"step": step + 1, "loss": total / len(drawn)}), flush=True)
    private.eval()
    with torch.no_grad():
        # Greedy decoding gives the answer exactly if each of its tokens is the most probable one.
        right = sum(logits.argmax(1).equal(ids) for part in micro_batches(test) for logits, ids in predict(model, part))
    return {"noise": noise, "exactMatch": right / len(test)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dataset", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("arm", choices=["murmur", "opacus"])
    parser.add_argument("--steps", type=int, default=30)
    parser.add_argument("--opacus-rate", type=float, default=0.015)
    args = parser.parse_args()
    data = read(args.dataset)
    if args.arm == "murmur":
        result = with_murmur(data, args.out, args.steps)
    else:
        result = with_opacus(data, args.steps, args.opacus_rate)
    print(json.dumps({"arm": args.arm, "examples": len(data["train"]), "questions": len(data["test"]), **result}))


if __name__ == "__main__":
    main()
