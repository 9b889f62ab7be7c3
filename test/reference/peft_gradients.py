"""Masked loss and LoRA gradients of a padded batch of conversations, by transformers and PEFT."""

import json
import sys
from typing import Any

import torch
from peft import PeftModel
from transformers import AutoModelForCausalLM, AutoTokenizer

IGNORED = -100


def encode(tokenizer: Any, messages: list[dict[str, str]]) -> list[tuple[list[int], list[int]]]:
    """Sequences of tokens, with labels for the answers alone. A prompt that rewrites earlier turns begins a new one."""
    if tokenizer.chat_template is None:
        prompt, answer = (tokenizer.encode(message["content"]) for message in messages)
        answer.append(tokenizer.eos_token_id)
        return [(prompt + answer, [IGNORED] * len(prompt) + answer)]
    sequences: list[tuple[list[int], list[int]]] = []
    for i, message in enumerate(messages):
        if message["role"] == "assistant":
            prompt = tokenizer.apply_chat_template(messages[:i], add_generation_prompt=True, return_dict=False)
            ids = tokenizer.apply_chat_template(messages[: i + 1], return_dict=False)
            answer = ids[len(prompt) : ids.index(tokenizer.eos_token_id, len(prompt)) + 1]
            continues = sequences and prompt[: len(sequences[-1][0])] == sequences[-1][0]
            labels = sequences.pop()[1] if continues else []
            sequences.append((prompt + answer, labels + [IGNORED] * (len(prompt) - len(labels)) + answer))
    return sequences


def padded(rows: list[list[int]], value: int) -> torch.Tensor:
    return torch.tensor([row + [value] * (max(map(len, rows)) - len(row)) for row in rows])


def masked_gradients(model: Any, tokenizer: Any, conversations: list[list[dict[str, str]]]) -> dict[str, Any]:
    examples = [sequence for messages in conversations for sequence in encode(tokenizer, messages)]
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
