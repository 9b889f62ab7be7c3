"""The models and data of compare.py. Training, validation and test data are disjoint."""

import gzip
from pathlib import Path

import torch
from torch import Tensor, nn

SITES = 3
TEXT = Path(__file__).parents[3] / "texts/moby-dick"
CONTEXT, WIDTH, HEADS = 32, 128, 4


class Digits(nn.Module):
    """An MLP of 0.8 M parameters. Each site has three or four of MNIST's digits; the score is accuracy on all."""

    better = max

    def __init__(self, folder: Path) -> None:
        super().__init__()

        def read(name: str, header: int) -> Tensor:
            (path,) = folder.glob(f"*t10k-{name}-ubyte.gz")
            return torch.frombuffer(bytearray(gzip.decompress(path.read_bytes())), dtype=torch.uint8, offset=header)

        self.images, self.labels = read("images-idx3", 16).view(-1, 784) / 255, read("labels-idx1", 8).long()
        order = torch.randperm(10000, generator=torch.Generator().manual_seed(0))
        training, validation, test = order.split([6000, 2000, 2000])
        self.rows = [training[self.labels[training] % SITES == site] for site in range(SITES)]
        self.held_out = {"validation": validation, "test": test}
        self.parts = nn.Sequential(nn.Linear(784, 1024), nn.ReLU(), nn.Linear(1024, 10))

    def forward(self, sites: list[int]) -> Tensor:
        """The loss on one batch of each of these sites."""
        rows = torch.cat([self.rows[site][torch.randint(len(self.rows[site]), (16,))] for site in sites])
        return nn.functional.cross_entropy(self.parts(self.images[rows]), self.labels[rows])

    def score(self, split: str) -> float:
        rows = self.held_out[split]
        return float((self.parts(self.images[rows]).argmax(1) == self.labels[rows]).float().mean())


class Embedding(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.tokens = nn.Parameter(0.1 * torch.randn(256, WIDTH))
        self.positions = nn.Parameter(0.1 * torch.randn(CONTEXT, WIDTH))

    def forward(self, tokens: Tensor) -> Tensor:
        return nn.functional.embedding(tokens, self.tokens) + self.positions


class Text(nn.Module):
    """A byte-level GPT of 0.47 M parameters. All sites read Moby-Dick; the score is the loss in nats per byte."""

    better = min

    def __init__(self, _: Path) -> None:
        super().__init__()

        def windows(remainders: set[int]) -> Tensor:
            paths = [path for number, path in enumerate(sorted(TEXT.glob("*.txt"))) if number % 10 in remainders]
            text = bytearray().join(path.read_bytes() for path in paths)
            return torch.frombuffer(text, dtype=torch.uint8).long().unfold(0, CONTEXT + 1, 1)

        self.windows = windows(set(range(10)) - {0, 5})
        held_out = {"validation": windows({0}), "test": windows({5})}
        self.held_out = {split: each[:: len(each) // 128][:128] for split, each in held_out.items()}
        self.mask = nn.Transformer.generate_square_subsequent_mask(CONTEXT)
        blocks = [
            nn.TransformerEncoderLayer(WIDTH, HEADS, 4 * WIDTH, 0.0, "gelu", batch_first=True, norm_first=True)
            for _ in range(2)
        ]
        self.parts = nn.ModuleList([Embedding(), *blocks, nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 256))])

    def forward(self, sites: list[int]) -> Tensor:
        return self.loss(self.windows[torch.randint(len(self.windows), (4 * len(sites),))])

    def score(self, split: str) -> float:
        return float(self.loss(self.held_out[split]))

    def loss(self, windows: Tensor) -> Tensor:
        embedding, *blocks, head = self.parts
        hidden = embedding(windows[:, :-1])
        for block in blocks:
            hidden = block(hidden, self.mask, is_causal=True)
        return nn.functional.cross_entropy(head(hidden).flatten(0, 1), windows[:, 1:].flatten())


TASKS: dict[str, type[Digits] | type[Text]] = {"digits": Digits, "text": Text}
