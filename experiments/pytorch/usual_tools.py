"""What a user of datasets, transformers and PEFT would run for each row of experiments/waits/main.ts.

Each function imports only what it needs, since importing is part of the wait.
"""

import signal
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

ROW, BASE = sys.argv[1:]
# These are murmur's defaults.
BATCH, RANK, ALPHA, VALIDATED = 4, 8, 16, 32


def tokenized(path: str) -> tuple[Any, Any]:
    """Returns the tokenizer, and the examples with labels for their answers. datasets caches them."""
    from datasets import load_dataset
    from transformers import AutoTokenizer

    tokenizer = AutoTokenizer.from_pretrained(BASE)
    tokenizer.pad_token = tokenizer.eos_token

    def encode(batch: dict[str, list[str]]) -> dict[str, list[list[int]]]:
        if tokenizer.chat_template:
            chats = [[{"role": "user", "content": prompt}] for prompt in batch["prompt"]]
            texts = tokenizer.apply_chat_template(chats, add_generation_prompt=True, tokenize=False)
        else:
            texts = batch["prompt"]
        answers = tokenizer([text + tokenizer.eos_token for text in batch["completion"]])["input_ids"]
        pairs = list(zip(tokenizer(texts)["input_ids"], answers, strict=True))
        return {
            "input_ids": [prompt + answer for prompt, answer in pairs],
            "labels": [[-100] * len(prompt) + answer for prompt, answer in pairs],
        }

    examples = load_dataset("json", data_files=path, split="train")
    return tokenizer, examples.map(encode, batched=True, remove_columns=examples.column_names)


def base_model() -> Any:
    from transformers import AutoModelForCausalLM

    return AutoModelForCausalLM.from_pretrained(BASE, dtype="float32")


def tuned_model() -> Any:
    from peft import PeftModel

    return PeftModel.from_pretrained(base_model(), "adapter")


def trainer_of(model: Any, path: str) -> Any:
    from transformers import DataCollatorForSeq2Seq, Trainer, TrainingArguments

    tokenizer, examples = tokenized(path)
    settings = TrainingArguments(
        per_device_train_batch_size=BATCH, per_device_eval_batch_size=BATCH, max_steps=1, save_strategy="no"
    )
    return Trainer(model, settings, DataCollatorForSeq2Seq(tokenizer), examples, examples)


def data() -> None:
    lengths = [len(tokens) for tokens in tokenized("train.jsonl")[1][:]["input_ids"]]
    print(f"{len(lengths)} examples, {sum(lengths)} tokens, the longest {max(lengths)}")


def train() -> None:
    import torch
    from peft import LoraConfig, get_peft_model

    adapter = LoraConfig(task_type="CAUSAL_LM", r=RANK, lora_alpha=ALPHA, target_modules="all-linear")
    trainer = trainer_of(get_peft_model(base_model(), adapter), "train.jsonl")
    trainer.evaluate(trainer.train_dataset.select(range(VALIDATED)))
    trainer.train()
    # The lines are those of murmur, which writes its checkpoint after an interrupt.
    with suppress(KeyboardInterrupt):
        print('{"type":"step"}', flush=True)
        signal.pause()
    print('{"state":"stopping"}', flush=True)
    trainer.save_model("checkpoint")
    torch.save(trainer.optimizer.state_dict(), "checkpoint/optimizer.pt")
    print('{"type":"checkpoint"}', flush=True)


def evaluate() -> None:
    print(trainer_of(tuned_model(), "test.jsonl").evaluate())


def export() -> None:
    from transformers import AutoTokenizer

    tuned_model().merge_and_unload().save_pretrained("peft-merged")
    AutoTokenizer.from_pretrained(BASE).save_pretrained("peft-merged")


def trained_whole() -> tuple[Any, Any]:
    """Returns the base and an AdamW for all of its parameters, which have gradients."""
    import torch

    model = base_model()
    for parameter in model.parameters():
        parameter.grad = parameter.detach()
    return model, torch.optim.AdamW(model.parameters(), 1e-4, fused=True)


def checkpoint() -> None:
    import murmur_mesh

    model, optimizer = trained_whole()
    options: dict[str, Any] = {"listen": "/ip4/127.0.0.1/tcp/0", "mdns": False, "quiet": True, "wait_for": 1}
    options["settings"] = {"checkpoint.every": 1}
    with (
        tempfile.TemporaryDirectory(dir=".") as folder,
        murmur_mesh.start(model, optimizer, directory=folder, **options) as swarm,
    ):
        # A checkpoint is skipped while the one before is being written, here that of the starting model.
        while '"type":"checkpoint"' not in Path(folder, "events.jsonl").read_text():
            time.sleep(0.2)
        optimizer.step()
        print("saving", flush=True)
        swarm.step(1.0)
        print("saved", flush=True)


def save() -> None:
    import torch

    model, optimizer = trained_whole()
    optimizer.step()
    with tempfile.TemporaryDirectory(dir=".") as folder:
        print("saving", flush=True)
        torch.save([model.state_dict(), optimizer.state_dict()], Path(folder, "plain.pt"))
        print("saved", flush=True)


{row.__name__: row for row in (data, train, evaluate, export, checkpoint, save)}[ROW]()
