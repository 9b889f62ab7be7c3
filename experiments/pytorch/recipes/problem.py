"""A model with its data, as the training loop sees it."""

from dataclasses import dataclass

import torch
from torch import Tensor, nn

IGNORED = -100  # cross_entropy's default ignore_index


@dataclass(frozen=True)
class Examples:
    inputs: Tensor
    targets: Tensor
    groups: Tensor
    """Each example's class or domain. Sites with disjoint data have no group in common."""

    def __len__(self) -> int:
        return len(self.inputs)

    def __getitem__(self, rows: Tensor) -> "Examples":
        return Examples(self.inputs[rows], self.targets[rows], self.groups[rows])

    def split(self, *sizes: int) -> list["Examples"]:
        """The remainder, then random parts of these sizes, which are the same for every seed."""
        order = torch.randperm(len(self), generator=torch.Generator().manual_seed(0))
        return [self[rows] for rows in order.split([len(self) - sum(sizes), *sizes])]


@dataclass(frozen=True)
class Problem:
    model: nn.Module
    """Maps inputs to logits, with the classes in the last dimension."""
    training: Examples
    validation: Examples
    test: Examples

    def trained(self) -> list[Tensor]:
        return [value for value in self.model.parameters() if value.requires_grad]

    def loss(self, batch: Examples) -> Tensor:
        return nn.functional.cross_entropy(self.model(batch.inputs).flatten(0, -2), batch.targets.flatten())

    @torch.no_grad()
    def scores(self, examples: Examples) -> dict[str, float]:
        self.model.eval()
        counted = examples.targets != IGNORED
        logits = torch.cat([self.model(inputs) for inputs in examples.inputs.split(128)])[counted]
        targets = examples.targets[counted]
        return {
            "accuracy": float((logits.argmax(1) == targets).float().mean()),
            "loss": float(nn.functional.cross_entropy(logits, targets)),
        }
