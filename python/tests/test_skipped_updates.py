import math

import pytest
import torch
from support import LOCAL, events

import murmur_mesh
from murmur_mesh import MurmurWarning

STEPS = 8


def scaled(loss, optimizer, scaler, *, is_due):
    scaler.scale(loss).backward()
    if is_due:
        scaler.step(optimizer)
        scaler.update()
        optimizer.zero_grad()


def if_loss_is_finite(loss, optimizer, _, *, is_due):
    if loss.isfinite():
        loss.backward()
    if is_due:
        if loss.isfinite():
            optimizer.step()
        optimizer.zero_grad(set_to_none=False)


def if_gradients_are_finite(loss, optimizer, _, *, is_due):
    loss.backward()
    if is_due:
        if all(each.grad.isfinite().all() for each in optimizer.param_groups[0]["params"]):
            optimizer.step()
        optimizer.zero_grad()


def train(update, *, bad, accumulated=1, steps=STEPS, fused=False, hides_loss=False):
    """Returns the batches that the loop got, and the losses of the steps that the peer counted."""
    torch.manual_seed(0)
    model = torch.nn.Linear(8, 1)
    optimizer, scaler = torch.optim.AdamW(model.parameters(), fused=fused), torch.amp.GradScaler("cpu", init_scale=8)
    schedule = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.01, total_steps=steps)
    with murmur_mesh.start(model, optimizer, total_steps=steps, **LOCAL) as swarm:
        for batch, inputs in enumerate(swarm.batches(torch.randn(6, 4, 8))):
            is_due = (batch + 1) % accumulated == 0
            loss = model(inputs).square().mean() * (math.nan if is_due and batch // accumulated in bad else 1)
            update(loss, optimizer, scaler, is_due=is_due)
            if is_due:
                schedule.step()
            swarm.step(1.0 if hides_loss else loss)
    assert all(each.isfinite().all() for each in model.parameters())
    return batch + 1, [event["loss"] for event in events(swarm.directory, "step")]


@pytest.mark.filterwarnings("ignore:.*optimizer.step")
@pytest.mark.parametrize(
    ("update", "options"),
    [
        (scaled, {"bad": {0, 1, 5}}),
        (scaled, {"bad": {0, 3, 7}, "accumulated": 3}),
        (scaled, {"bad": {3}, "fused": True}),
        (if_loss_is_finite, {"bad": {0, 3, 4}}),
        (if_loss_is_finite, {"bad": {3, 4}, "accumulated": 2}),
        (if_gradients_are_finite, {"bad": {3}, "accumulated": 2, "hides_loss": True}),
    ],
)
def test_a_skipped_update_counts_as_a_step(update, options):
    batches, losses = train(update, **options)
    assert (batches, len(losses)) == (STEPS * options.get("accumulated", 1), STEPS)


@pytest.mark.parametrize("fused", [False, True])
def test_a_loop_whose_batches_all_overflow_ends_and_is_told(fused):
    with pytest.warns(MurmurWarning, match="skipped 20 updates in a row"):
        batches, _ = train(scaled, bad=range(3, 100), steps=25, fused=fused)
    assert batches == 25


def test_a_batch_without_gradients_is_no_step_while_its_loss_is_finite_and_the_schedule_rests():
    model = torch.nn.Linear(8, 1)
    optimizer = torch.optim.SGD(model.parameters(), 0.1)
    with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
        optimizer.step()
        for _ in range(4):
            swarm.step(1.0)
        assert swarm.steps == 1
