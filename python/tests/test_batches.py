"""Finding a position in the data, after a restart or for a step that is repeated."""

from itertools import islice

import lightning
import pytest
import torch
from accelerate.data_loader import prepare_data_loader
from support import LOCAL
from test_frameworks import Model
from torch.utils.data import BatchSampler, DataLoader, DistributedSampler
from tqdm import tqdm
from transformers import Trainer, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning
from murmur_mesh._loop.batches import Batches
from murmur_mesh._swarm.run_connection import Connection


class Rows:
    loads = 0

    def __len__(self):
        return 20

    def __getitem__(self, index):
        self.loads += 1
        return index


LOADERS = {
    "shuffled": lambda rows: DataLoader(rows, 2, shuffle=True),
    "workers": lambda rows: DataLoader(rows, 2, shuffle=True, num_workers=1, persistent_workers=True),
    "batch sampler": lambda rows: DataLoader(rows, batch_sampler=BatchSampler(DistributedSampler(rows, 1, 0), 2, True)),
    "accelerate": lambda rows: prepare_data_loader(DataLoader(rows, 2, shuffle=True), None, 1, 0),
    "by epoch": lambda rows: lambda epoch: DataLoader(rows, 2, shuffle=True),
    "tqdm": lambda rows: tqdm(DataLoader(rows, 2, sampler=DistributedSampler(rows, 1, 0)), disable=True),
    "generator": lambda rows: lambda epoch: (batch for batch in DataLoader(rows, 2, shuffle=True)),
}


@pytest.mark.parametrize("kind", LOADERS)
def test_a_resumed_epoch_has_each_row_once_and_loads_none_again(kind, tmp_path):
    seen, path = [], tmp_path / "batches.pt"
    for start, stop in (0, 17), (17, 23), (23, 30):
        torch.manual_seed(0)
        batches = Batches(LOADERS[kind](rows := Rows()), keeps_position=False)
        batches.resume(path)
        batches.seek(start)
        seen += torch.cat(list(islice(batches.read(repeats=True), stop - start))).tolist()
        batches.mark(stop)
        batches.save(path)
        assert kind in ("tqdm", "generator") or rows.loads <= 2 * (stop - start + 1)
    epochs = {tuple(seen[start : start + 20]) for start in (0, 20, 40)}
    assert [sorted(each) for each in epochs] == [list(range(20))] * 3


def test_a_stream_seeks_forward_from_where_it_is():
    rows = Rows()
    batches = Batches(lambda epoch: (rows[index] for index in range(20)), keeps_position=False)
    reader = batches.read(repeats=True)
    for step, loads in (5, 6), (9, 10), (2, 13):
        batches.seek(step)
        assert (next(reader), rows.loads) == (step, loads)


def test_batches_that_end_early_give_a_warning():
    ends = pytest.warns(murmur_mesh.MurmurWarning, match="ended at step 3 of total_steps=9")
    with murmur_mesh.start(Model(), None, total_steps=9, **LOCAL) as swarm, ends:
        for _ in swarm.batches(enumerate(range(3))):
            swarm.step(1)


@pytest.mark.parametrize("framework", ["transformers", "lightning"])
def test_a_callback_takes_other_batches_where_masked_sums_may_be_repeated(framework, monkeypatch):
    data = [{"inputs": torch.full((2,), float(row)), "labels": torch.ones(1)} for row in range(64)]

    def steps(*callbacks):
        model, seen = Model(), []
        model.layer.register_forward_pre_hook(lambda _, inputs: seen.extend(inputs[0][:, 0].tolist()))
        if framework == "transformers":
            args = TrainingArguments("out", max_steps=8, gradient_accumulation_steps=2, use_cpu=True, report_to="none")
            Trainer(model, args, train_dataset=data, callbacks=list(callbacks)).train()
        else:
            options = {"logger": False, "enable_checkpointing": False, "callbacks": list(callbacks)}
            lightning.Trainer(max_epochs=2, accumulate_grad_batches=2, **options).fit(model, DataLoader(data, 8))
        return [set(seen[start : start + 16]) for start in range(0, len(seen), 16)]

    monkeypatch.setattr(Connection, "may_repeat_sums", True)
    module = murmur_mesh if framework == "transformers" else murmur_mesh.lightning
    first, again = steps(), steps(module.MurmurCallback(**LOCAL))
    assert not first[0] & again[0]
    assert [one == other for one, other in zip(first, again, strict=True)] == [False] * 8
