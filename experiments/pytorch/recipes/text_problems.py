"""Transformers that learn text. Pretrained ones keep only their first layer, so that one core can play all sites.

Banking77 is by PolyAI (Casanueva et al. 2020), and RNNLG by the Cambridge Dialogue Systems Group (Wen et al. 2015).
"""

import csv
import json
from pathlib import Path

import peft
import torch
from problem import IGNORED, Examples, Problem
from torch import Tensor, nn
from transformers import AutoModel, AutoTokenizer, GPT2Config, GPT2Model

ENCODER, DECODER = "sentence-transformers/all-MiniLM-L6-v2", "distilbert/distilgpt2"
DOMAINS = "hotel", "laptop", "restaurant", "tv"
NO_DROPOUT = {"attn_pdrop": 0.0, "embd_pdrop": 0.0, "resid_pdrop": 0.0}
CONTEXT = 32


class Classifier(nn.Module):
    def __init__(self, body: nn.Module, classes: int) -> None:
        super().__init__()
        self.body, self.head = body, nn.Linear(body.config.hidden_size, classes)

    def forward(self, tokens: Tensor) -> Tensor:
        mask = tokens != self.body.config.pad_token_id
        return self.head((self.body(tokens, mask).last_hidden_state * mask[..., None]).sum(1) / mask.sum(1, True))


class LanguageModel(nn.Module):
    def __init__(self, body: GPT2Model) -> None:
        super().__init__()
        self.body = body

    def forward(self, tokens: Tensor) -> Tensor:
        return self.body(tokens, use_cache=False).last_hidden_state @ self.body.wte.weight.T


def encoder(data: Path, rank: int = 0) -> Problem:
    """MiniLM with a new head for Banking77's intents. Trains LoRA of this rank, or else all but the embeddings."""
    tokenizer = AutoTokenizer.from_pretrained(ENCODER)

    def read(split: str) -> Examples:
        with (data / f"banking77/{split}.csv").open(newline="", encoding="utf-8") as file:
            rows = list(csv.DictReader(file))
        intents = sorted({row["category"] for row in rows})
        labels = torch.tensor([intents.index(row["category"]) for row in rows])
        tokens = tokenizer([row["text"] for row in rows], truncation=True, padding=True, max_length=16).input_ids
        return Examples(torch.tensor(tokens), labels, labels)

    no_dropout = {"hidden_dropout_prob": 0.0, "attention_probs_dropout_prob": 0.0}
    body = AutoModel.from_pretrained(ENCODER, num_hidden_layers=1, add_pooling_layer=False, **no_dropout)
    body.embeddings.requires_grad_(False)
    if rank:
        lora = peft.LoraConfig(r=rank, lora_alpha=2 * rank, target_modules=["query", "key", "value", "dense"])
        peft.inject_adapter_in_model(lora, body)
    training, validation = read("train").split(1000)
    return Problem(Classifier(body, 77), training, validation, read("test"))


def decoder(data: Path, rank: int) -> Problem:
    """DistilGPT2 with LoRA learns the sentences of RNNLG's four domains."""
    tokenizer = AutoTokenizer.from_pretrained(DECODER)
    tokenizer.pad_token = tokenizer.eos_token
    records = [
        (tokenizer.bos_token + json.loads(line)["completion"], number, split == "test")
        for split in ("train", "test")
        for number, domain in enumerate(DOMAINS)
        for line in (data / f"rnnlg/{domain}-{split}.jsonl").read_bytes().splitlines()
    ]
    texts, domains, in_test = map(list, zip(*records, strict=True))
    encoded = tokenizer(texts, truncation=True, padding=True, max_length=21, return_tensors="pt")
    # Logits for the whole vocabulary would cost five times as much as the layer.
    used, tokens = encoded.input_ids.unique(return_inverse=True)
    body = GPT2Model.from_pretrained(DECODER, n_layer=1, **NO_DROPOUT)
    body.wte = nn.Embedding.from_pretrained(body.wte.weight.detach()[used])
    adapted = ["c_attn", "c_proj", "c_fc"]
    lora = peft.LoraConfig(r=rank, lora_alpha=2 * rank, target_modules=adapted, fan_in_fan_out=True)
    peft.inject_adapter_in_model(lora, body)
    targets = tokens.masked_fill(encoded.attention_mask == 0, IGNORED)
    examples, is_test = Examples(tokens[:, :-1], targets[:, 1:], torch.tensor(domains)), torch.tensor(in_test)
    training, validation = examples[~is_test].split(200)
    return Problem(LanguageModel(body), training, validation, examples[is_test])


def gpt(data: Path) -> Problem:
    """A GPT of 0.4 M parameters learns Tiny Shakespeare's characters from scratch."""
    text = torch.frombuffer(bytearray((data / "tinyshakespeare.txt").read_bytes()), dtype=torch.uint8)
    alphabet, tokens = text.unique(return_inverse=True)
    windows = tokens.unfold(0, CONTEXT + 1, CONTEXT)
    config = GPT2Config(vocab_size=len(alphabet), n_positions=CONTEXT, n_embd=128, n_layer=2, n_head=4, **NO_DROPOUT)
    config.activation_function = "gelu"  # one kernel, unlike the default
    examples = Examples(windows[:, :-1], windows[:, 1:], torch.zeros(len(windows), dtype=torch.long))
    return Problem(LanguageModel(GPT2Model(config)), *examples.split(500, 1000))
