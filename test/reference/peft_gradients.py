"""Masked loss and LoRA gradients of a padded batch of conversations, by transformers and PEFT."""

import json
import sys
from typing import Any

import torch
from peft import PeftModel
from transformers import AutoModelForCausalLM, AutoTokenizer

IGNORED = -100


def encode(tokenizer: Any, messages: list[dict[str, str]]) -> tuple[list[int], list[int]]:
    """Tokens up to the last answer's end token, and labels for the answers alone."""
    if tokenizer.chat_template is None:
        prompt, answer = (tokenizer.encode(message["content"]) for message in messages)
        answer.append(tokenizer.eos_token_id)
        return prompt + answer, [IGNORED] * len(prompt) + answer
    ids = tokenizer.apply_chat_template(messages, return_dict=False)
    labels: list[int] = []
    for i, message in enumerate(messages):
        if message["role"] == "assistant":
            start = len(tokenizer.apply_chat_template(messages[:i], add_generation_prompt=True, return_dict=False))
            labels += [IGNORED] * (start - len(labels)) + ids[start : ids.index(tokenizer.eos_token_id, start) + 1]
    return ids[: len(labels)], labels


def padded(rows: list[list[int]], value: int) -> torch.Tensor:
    return torch.tensor([row + [value] * (max(map(len, rows)) - len(row)) for row in rows])


def masked_gradients(model: Any, tokenizer: Any, conversations: list[list[dict[str, str]]]) -> dict[str, Any]:
    examples = [encode(tokenizer, messages) for messages in conversations]
    logits = model(
        input_ids=padded([ids for ids, _ in examples], 0),
        attention_mask=padded([[1] * len(ids) for ids, _ in examples], 0),
    ).logits
    targets = padded([labels for _, labels in examples], IGNORED)
    logits = logits[:, -targets.shape[1] :]  # without those of a soft prompt
    # In float32, PyTorch's softmax over a whole vocabulary moves GPT-2's gradients by 2e-4.
    loss = torch.nn.functional.cross_entropy(logits[:, :-1].flatten(0, 1).double(), targets[:, 1:].flatten())
    loss.backward()
    gradients = {
        name.replace(".default", ""): parameter.grad.flatten().tolist()
        for name, parameter in model.named_parameters()
        if parameter.grad is not None
    }
    return {"examples": examples, "loss": loss.item(), "gradients": gradients}


def main() -> None:
    request = json.load(sys.stdin)
    tokenizer = AutoTokenizer.from_pretrained(request["base"])
    base = AutoModelForCausalLM.from_pretrained(request["base"], dtype=torch.float32)
    model = PeftModel.from_pretrained(base, request["adapter"], is_trainable=True).eval()
    json.dump(masked_gradients(model, tokenizer, request["conversations"]), sys.stdout)


if __name__ == "__main__":
    main()
