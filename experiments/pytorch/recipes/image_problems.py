"""Models that learn the digits of MNIST's 10,000 test images (LeCun, Cortes and Burges), split three ways."""

import gzip
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path

import torch
from huggingface_hub import hf_hub_download
from problem import Examples, Problem
from safetensors.torch import load_file
from torch import Tensor, nn


def mnist(data: Path, transform: Callable[[Tensor], Tensor] = lambda images: images) -> list[Examples]:
    def read(name: str, header: int) -> Tensor:
        packed = (data / f"mnist-t10k-{name}-ubyte.gz").read_bytes()
        return torch.frombuffer(bytearray(gzip.decompress(packed)), dtype=torch.uint8, offset=header)

    images, labels = read("images-idx3", 16).view(-1, 1, 28, 28) / 255, read("labels-idx1", 8).long()
    return Examples(transform(images), labels, labels).split(1000, 2000)


def mlp(data: Path, width: int) -> Problem:
    return Problem(nn.Sequential(nn.Flatten(), nn.Linear(784, width), nn.ReLU(), nn.Linear(width, 10)), *mnist(data))


def cnn(data: Path) -> Problem:
    model = nn.Sequential()
    for inputs, outputs in (1, 16), (16, 32), (32, 64):
        model.extend([nn.Conv2d(inputs, outputs, 3, 2, 1, bias=False), nn.BatchNorm2d(outputs), nn.ReLU()])
    return Problem(model.extend([nn.Flatten(), nn.Linear(64 * 4 * 4, 10)]), *mnist(data))


def mirrored(data: Path, width: int) -> Problem:
    """An MLP that is pretrained here on upright digits, to be fine-tuned on mirrored ones."""

    def shrink(images: Tensor) -> Tensor:
        return (nn.functional.avg_pool2d(images, 2).flatten(1) - 0.13) / 0.28

    layers = [nn.Sequential(nn.Linear(inputs, width), nn.LayerNorm(width), nn.GELU()) for inputs in (196, width, width)]
    upright = Problem(nn.Sequential(*layers, nn.Linear(width, 10)), *mnist(data, shrink))
    optimizer = torch.optim.AdamW(upright.trained(), 3e-4, fused=True)
    for rows in torch.randint(len(upright.training), (100, 32)):
        upright.loss(upright.training[rows]).backward()
        optimizer.step()
        optimizer.zero_grad()
    return Problem(upright.model, *mnist(data, lambda images: shrink(images.flip(3))))


class ResidualBlock(nn.Module):
    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        stride = outputs // inputs
        self.conv1, self.bn1 = nn.Conv2d(inputs, outputs, 3, stride, 1, bias=False), nn.BatchNorm2d(outputs)
        self.conv2, self.bn2 = nn.Conv2d(outputs, outputs, 3, 1, 1, bias=False), nn.BatchNorm2d(outputs)
        self.downsample = nn.Sequential()
        if stride > 1:
            self.downsample.extend([nn.Conv2d(inputs, outputs, 1, stride, bias=False), nn.BatchNorm2d(outputs)])

    def forward(self, images: Tensor) -> Tensor:
        return (self.bn2(self.conv2(self.bn1(self.conv1(images)).relu())) + self.downsample(images)).relu()


def resnet(data: Path) -> Problem:
    """timm's pretrained ResNet-18 with a new head. timm itself needs torchvision, which pins the version of torch."""
    layers = OrderedDict(conv1=nn.Conv2d(3, 64, 7, 2, 3, bias=False), bn1=nn.BatchNorm2d(64))
    layers.update(relu=nn.ReLU(), maxpool=nn.MaxPool2d(3, 2, 1))
    for number, (inputs, outputs) in enumerate([(64, 64), (64, 128), (128, 256), (256, 512)], 1):
        layers[f"layer{number}"] = nn.Sequential(ResidualBlock(inputs, outputs), ResidualBlock(outputs, outputs))
    layers.update(pool=nn.AdaptiveAvgPool2d(1), flatten=nn.Flatten(), fc=nn.Linear(512, 1000))
    model = nn.Sequential(layers)
    model.load_state_dict(load_file(hf_hub_download("timm/resnet18.a1_in1k", "model.safetensors")))
    model.fc = nn.Linear(512, 10)
    return Problem(model, *mnist(data, lambda images: ((images - 0.45) / 0.225).expand(-1, 3, -1, -1)))
