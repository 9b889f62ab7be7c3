"""Hand-written loops in which nothing is wrong, although weights jump or the loss rises."""

from pathlib import Path
from typing import Any

import torch
from healthy_run import Healthy, Member
from image_problems import mnist
from problem import Examples
from torch import Tensor, nn
from torch.nn import functional as F
from torch.optim import swa_utils
from torch.utils.checkpoint import checkpoint

STEPS, BATCH = 200, 32


def layers(inputs: int, outputs: int) -> nn.Module:
    return nn.Sequential(nn.Linear(inputs, 96), nn.ReLU(), nn.Linear(96, 96), nn.ReLU(), nn.Linear(96, outputs))


class Digits(Healthy):
    """AdamW on MNIST at half its resolution. Each other loop changes one thing."""

    metric, is_disjoint = "accuracy", False

    def load(self, data: Path) -> None:
        self.training, self.validation, self.test = mnist(data, lambda images: F.avg_pool2d(images, 2).flatten(1))

    def build(self) -> None:
        self.model = layers(196, 10)
        self.optimizer: Any = torch.optim.AdamW(self.model.parameters(), 2e-3, fused=True)

    def rows(self, examples: Examples, site: int, step: int = STEPS) -> Tensor:
        return ((examples.groups if self.is_disjoint else torch.arange(len(examples))) % self.sites == site).nonzero()[
            :, 0
        ]

    def loss(self, batch: Examples) -> Tensor:
        return F.cross_entropy(self.model(batch.inputs), batch.targets)

    def update(self, step: int) -> None:
        self.optimizer.step()

    def learn(self, batch: Examples, step: int) -> Tensor:
        self.model.zero_grad()
        (loss := self.loss(batch)).backward()
        self.update(step)
        return loss

    def score(self) -> Tensor:
        return (self.model(self.test.inputs).argmax(1) == self.test.targets).float().mean()

    def options(self, site: int) -> dict[str, Any]:
        return {"evaluate": lambda: self.loss(self.validation[self.rows(self.validation, site)])}

    def train(self, sites: list[int], member: Member | None) -> float:
        torch.manual_seed(self.seed)
        self.build()
        draws = {site: torch.Generator().manual_seed(self.seed * self.sites + site) for site in sites}

        def learn(step: int) -> Tensor:
            own = ((self.rows(self.training, site, step), draws[site]) for site in sites)
            rows = torch.cat([each[torch.randint(len(each), (BATCH,), generator=draw)] for each, draw in own])
            return self.learn(self.training[rows], step)

        torch.manual_seed(self.seed * self.sites + sites[0])
        if member:
            with member.enter(self.model, self.optimizer, total_steps=STEPS, **self.options(sites[0])) as swarm:
                for step in swarm.batches(range(STEPS)):
                    swarm.step(learn(step), BATCH)
                    member.pause()
        else:
            for step in range(STEPS):
                learn(step)
        torch.manual_seed(0)
        with torch.no_grad():
            return float(self.score())


class Classes(Digits):
    sites, is_disjoint = 3, True


class Denoiser(Digits):
    metric = "loss"

    def build(self) -> None:
        self.model = layers(196, 196)
        self.optimizer = torch.optim.AdamW(self.model.parameters(), 2e-3, fused=True)

    def loss(self, batch: Examples) -> Tensor:
        noisy = batch.inputs + torch.rand(len(batch), 1) * torch.randn_like(batch.inputs)
        return (self.model(noisy) - batch.inputs).square().sum(1).mean()

    def score(self) -> Tensor:
        return self.loss(self.test)


class Pruning(Digits):
    """From step 30 on, the half of the weights that began smallest is zeroed after each update."""

    def build(self) -> None:
        super().build()
        self.masks = {each: each.abs() > each.abs().median() for each in self.model.parameters() if each.dim() > 1}

    def update(self, step: int) -> None:
        super().update(step)
        for weight, mask in self.masks.items() if step >= 30 else ():
            weight.data.mul_(mask)


class Curriculum(Digits):
    """Three digits in the first half of the run, and then all."""

    def rows(self, examples: Examples, site: int, step: int = STEPS) -> Tensor:
        rows = super().rows(examples, site)
        return rows[examples.targets[rows] < 3] if step < STEPS / 2 else rows


class Compiled(Digits):
    """Fails if the swarm causes more compilations than training and validation need."""

    def build(self) -> None:
        super().build()
        torch._dynamo.config.recompile_limit = 3
        self.model = torch.compile(self.model, backend="aot_eager", fullgraph=True)


class Checkpointing(Digits):
    def loss(self, batch: Examples) -> Tensor:
        return F.cross_entropy(checkpoint(self.model, batch.inputs, use_reentrant=False), batch.targets)


class Replayed(Digits):
    """The update runs no hook, like the replay of a CUDA graph."""

    is_disjoint = True

    def update(self, step: int) -> None:
        type(self.optimizer).step.__wrapped__(self.optimizer)


class Lookahead(Classes):
    """Zhang et al. 2019, with the slow weights in the inner optimizer's state, as timm keeps them."""

    def update(self, step: int) -> None:
        super().update(step)
        for weight, state in self.optimizer.state.items() if step % 6 == 5 else ():
            weight.data.copy_(state.setdefault("slow", weight.data.clone()).lerp_(weight.data, 0.5))


class Ema(Digits):
    """Cosine restarts, and an average that is swapped in for a validation before each."""

    def build(self) -> None:
        super().build()
        self.ema = swa_utils.AveragedModel(self.model, multi_avg_fn=swa_utils.get_ema_multi_avg_fn(0.9))
        self.scheduler = torch.optim.lr_scheduler.CosineAnnealingWarmRestarts(self.optimizer, 50)

    def options(self, site: int) -> dict[str, Any]:
        return {"state": {"ema": self.ema, "scheduler": self.scheduler}}

    def update(self, step: int) -> None:
        super().update(step)
        self.scheduler.step()
        self.ema.update_parameters(self.model)
        if step % 50 == 49:
            own = {name: value.clone() for name, value in self.model.state_dict().items()}
            self.model.load_state_dict(self.ema.module.state_dict())
            self.loss(self.validation)
            self.model.load_state_dict(own)


class Gan(Digits):
    """Reports the generator's loss, and is scored by the squared error of each pixel's mean and deviation."""

    metric, sites = "loss", 3

    def build(self) -> None:
        self.model = nn.ModuleList([layers(16, 196).append(nn.Sigmoid()), layers(196, 1)])
        self.optimizer = [torch.optim.Adam(each.parameters(), 2e-4, (0.5, 0.999), fused=True) for each in self.model]

    def options(self, site: int) -> dict[str, Any]:
        return {}

    def learn(self, batch: Examples, step: int) -> Tensor:
        generator, critic = self.model
        images = generator(torch.randn(len(batch), 16))
        self.model.zero_grad()
        F.softplus(torch.cat([-critic(batch.inputs), critic(images.detach())])).mean().backward()
        self.optimizer[1].step()
        (loss := F.softplus(-critic(images)).mean()).backward()
        self.optimizer[0].step()
        return loss

    def score(self) -> Tensor:
        both = self.model[0](torch.randn(1000, 16)), self.test.inputs
        return torch.dist(*(torch.cat(torch.std_mean(images, 0)) for images in both)).square()


LOOPS = Classes, Denoiser, Pruning, Curriculum, Compiled, Checkpointing, Replayed, Lookahead, Ema, Gan
