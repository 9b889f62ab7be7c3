"""TRL's trainers teach a tiny Llama to answer with even numbers. SFT's answers also go on counting from the prompt."""

import random
from pathlib import Path
from typing import Any

import datasets
import torch
import transformers
from healthy_run import Healthy, Member
from tokenizers import Tokenizer, models, pre_tokenizers
from trl import DPOConfig, DPOTrainer, GRPOConfig, GRPOTrainer, SFTConfig, SFTTrainer

import murmur_mesh

STEPS, NUMBERS, LENGTH = 80, 30, 4


def numbers(draw: random.Random) -> str:
    return "".join(f" {draw.randrange(NUMBERS)}" for _ in range(LENGTH))


def evenness(text: str) -> float:
    return sum(word[-1] in "02468" for word in text.split()) / LENGTH


class Pacing(transformers.TrainerCallback):
    def __init__(self, member: Member, callback: Any) -> None:
        self._member, self._callback = member, callback

    def on_train_begin(self, *_: object, **given: Any) -> None:
        self._member.on_entered(self._callback.swarm, given["optimizer"])

    def on_step_end(self, *_: object, **__: object) -> None:
        self._member.pause()


class Sft(Healthy):
    metric = "loss"

    def load(self, data: Path) -> None:
        words = Tokenizer(models.WordLevel({str(i): i for i in range(NUMBERS)} | {"<end>": NUMBERS}, "<end>"))
        words.pre_tokenizer = pre_tokenizers.WhitespaceSplit()
        self.tokenizer = transformers.PreTrainedTokenizerFast(
            tokenizer_object=words, eos_token="<end>", pad_token="<end>"
        )
        sizes = {"hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2}
        torch.manual_seed(self.seed)
        config = transformers.LlamaConfig(vocab_size=NUMBERS + 1, eos_token_id=NUMBERS, pad_token_id=NUMBERS, **sizes)
        transformers.LlamaForCausalLM(config).save_pretrained(self.folder / "base")
        datasets.disable_progress_bars()

    def example(self, prompt: str, draw: random.Random) -> dict[str, str]:
        last = int(prompt.split()[-1])
        return {"completion": "".join(f" {2 * (last + i) % NUMBERS}" for i in range(LENGTH))}

    def trainer(self, settings: dict[str, Any], **given: Any) -> Any:
        return SFTTrainer(args=SFTConfig(**settings), **given)

    def score(self, trainer: Any) -> float:
        return trainer.evaluate()["eval_loss"]

    def train(self, sites: list[int], member: Member | None) -> float:
        settings = {"output_dir": str(self.folder / "out"), "max_steps": STEPS, "learning_rate": 5e-3, "seed": sites[0]}
        settings |= {"per_device_train_batch_size": 8 * len(sites), "per_device_eval_batch_size": 100}
        settings |= {"use_cpu": True, "bf16": False, "save_strategy": "no", "report_to": [], "disable_tqdm": True}
        data = {"train_dataset": self._examples(sites), "eval_dataset": self._examples([self.sites])}
        model = transformers.LlamaForCausalLM.from_pretrained(self.folder / "base")
        trainer = self.trainer(settings, model=model, processing_class=self.tokenizer, **data)
        trainer.remove_callback(transformers.PrinterCallback)
        if member:
            trainer.add_callback(callback := murmur_mesh.MurmurCallback(**member.options()))
            trainer.add_callback(Pacing(member, callback))
        loss = trainer.train().training_loss
        if member and abs(loss - sum(each["loss"] for each in member.events("step")) / STEPS) > 1e-3:
            raise ValueError("the run recorded another loss than the trainer's")
        return self.score(trainer)

    def _examples(self, sites: list[int]) -> datasets.Dataset:
        draws = [random.Random(f"{self.seed} {site}") for site in sites]
        rows = [{"prompt": (text := numbers(draw)), **self.example(text, draw)} for draw in draws for _ in range(300)]
        return datasets.Dataset.from_list(rows)


class Dpo(Sft):
    def example(self, prompt: str, draw: random.Random) -> dict[str, str]:
        return dict(zip(("rejected", "chosen"), sorted([numbers(draw), numbers(draw)], key=evenness), strict=True))

    def trainer(self, settings: dict[str, Any], **given: Any) -> Any:
        return DPOTrainer(args=DPOConfig(**settings), **given)


class Grpo(Sft):
    metric = "accuracy"

    def example(self, prompt: str, draw: random.Random) -> dict[str, str]:
        return {}

    def trainer(self, settings: dict[str, Any], **given: Any) -> Any:
        config = GRPOConfig(**settings, beta=0.04, loss_type="grpo", num_generations=4, max_completion_length=LENGTH)
        return GRPOTrainer(reward_funcs=lambda completions, **_: [*map(evenness, completions)], args=config, **given)

    def score(self, trainer: Any) -> float:
        torch.manual_seed(0)
        tokens = trainer.model.eval().generate(
            torch.randint(NUMBERS, (400, LENGTH)), do_sample=True, max_new_tokens=LENGTH
        )
        return sum(map(evenness, self.tokenizer.batch_decode(tokens[:, LENGTH:]))) / len(tokens)


TRAINERS = Sft, Dpo, Grpo
