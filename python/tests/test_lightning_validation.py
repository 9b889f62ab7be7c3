"""The validation that the swarm runs beside Lightning's own."""

import lightning
import torch
from torchmetrics import MeanMetric

from murmur_mesh._frameworks.lightning_validation import LightningValidation
from murmur_mesh._tensors.ranks import Site


def test_the_module_s_metrics_stay_on_their_device():
    moves = []

    class OnACard(MeanMetric):
        device = torch.device("cpu", 0)  # Lightning takes this for another device than the host.

        def to(self, device, **_):
            moves.append(torch.device(device))
            return self

    class Module(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.weight, self.mean = torch.nn.Parameter(torch.ones(())), OnACard()

        def training_step(self, batch):
            return self.weight * batch.sum()

        def validation_step(self, batch):
            self.mean(batch)
            self.log("val_loss", self.mean)

        def on_train_end(self):
            moves.clear()
            self.found = (
                LightningValidation(self.trainer, lightning.Callback)(Site(self.device), ())["loss"],
                set(moves),
            )

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters())

    module, data = Module(), torch.utils.data.DataLoader([1.0, 3.0])
    trainer = lightning.Trainer(max_epochs=1, accelerator="cpu", logger=False, enable_checkpointing=False)
    trainer.fit(module, data, data)
    assert module.found[0] == 2
    assert torch.device("cpu") not in module.found[1]
