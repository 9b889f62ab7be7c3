"""Fine-tunes a chat model with LoRA under TRL's SFTTrainer, as one site of a swarm. Needs trl and peft.

With an invitation it joins, also a run that `murmur start --base` began, whose adapter and schedule it then takes:

    python finetune.py --base HuggingFaceTB/SmolLM2-135M-Instruct --data chats.jsonl '<invitation>'

Without one it starts a run. Under `torchrun`, all of its GPUs are one peer.
"""

import argparse
from pathlib import Path
from typing import Any

import torch
from datasets import load_dataset
from peft import LoraConfig
from trl import SFTConfig, SFTTrainer

import murmur_mesh

Messages = list[dict[str, str]]

# The keys of a run's specification that this script follows, and their values where no built-in peer has set them.
OWN_RUN: dict[str, Any] = {
    "model": {"rank": 8, "alpha": 16, "targets": [], "context": 1024},
    "optimizer": {"learningRate": 1e-3},
    "schedule": {"warmup": 0},
    "data": {},
    "batch": 4,
}


def split_answers(conversations: list[Messages], system: str | None) -> dict[str, list[Messages]]:
    """One example for each answer, so that the loss counts answers alone, as at built-in peers."""
    prompts, completions = [], []
    for messages in conversations:
        prefix = [{"role": "system", "content": system}] if system and messages[0]["role"] != "system" else []
        for index, message in enumerate(messages):
            if message["role"] == "assistant" and index > 0:
                prompts.append(prefix + messages[:index])
                completions.append([message])
    return {"prompt": prompts, "completion": completions}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("invitation", nargs="?")
    # Not taken from the run: another peer should not choose what this machine downloads and loads.
    parser.add_argument("--base", required=True, help="Hub name or folder of the run's base model")
    parser.add_argument("--data", required=True, help="JSONL with `messages`, or with `prompt` and `completion`")
    parser.add_argument("--out", type=Path, default=Path("adapter"), help="where the swarm's adapter is saved")
    parser.add_argument("--steps", type=int, help="default: as the run's built-in peers, else 100")
    parser.add_argument("--wait-for", type=int, help="sites that begin together; a founder waits for 2")
    parser.add_argument("--listen", help="a multiaddr, such as /ip4/0.0.0.0/tcp/4001")
    args = parser.parse_args()

    run = murmur_mesh.describe(args.invitation) if args.invitation else OWN_RUN
    if run["model"].get("kind") != "adapter":
        run = OWN_RUN
    adapter = run["model"]

    data = load_dataset("json", data_files=args.data, split="train")
    if "messages" not in data.column_names:
        roles = {"prompt": "user", "completion": "assistant"}
        if not roles.keys() <= set(data.column_names):
            parser.error(f"{args.data} has neither `messages` nor `prompt` and `completion`")
        data = data.map(lambda row: {"messages": [{"role": role, "content": row[key]} for key, role in roles.items()]})
    data = data.map(
        lambda rows: split_answers(rows["messages"], run["data"].get("system")),
        batched=True,
        remove_columns=data.column_names,
    )

    # A T4 or V100 only emulates bfloat16, slowly.
    has_bfloat16 = torch.cuda.is_available() and torch.cuda.is_bf16_supported(including_emulation=False)
    trainer = SFTTrainer(
        model=args.base,
        train_dataset=data,
        peft_config=LoraConfig(
            task_type="CAUSAL_LM",
            r=adapter["rank"],
            lora_alpha=adapter["alpha"],
            target_modules=adapter["targets"] or "all-linear",
        ),
        args=SFTConfig(
            output_dir=str(args.out),
            max_steps=args.steps or run.get("steps", 100),
            max_length=adapter["context"],
            per_device_train_batch_size=run["batch"],
            learning_rate=run["optimizer"]["learningRate"],
            warmup_steps=run["schedule"]["warmup"],
            bf16=has_bfloat16,
            fp16=torch.cuda.is_available() and not has_bfloat16,
            gradient_checkpointing=torch.cuda.is_available(),
            save_strategy="no",
            report_to="none",
        ),
        callbacks=[murmur_mesh.MurmurCallback(args.invitation, wait_for=args.wait_for, listen=args.listen, mdns=False)],
    )
    trainer.train()
    trainer.save_model()


if __name__ == "__main__":
    try:
        main()
    except murmur_mesh.MurmurError as error:
        raise SystemExit(f"finetune.py: {error}") from None
