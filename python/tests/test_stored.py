import json
import os
import re
import shutil
import subprocess
from base64 import b64encode
from pathlib import Path

import pytest
import torch
from support import HANG_SECONDS, LOCAL, PYTHON
from torch import nn

import murmur_mesh
from murmur_mesh._loop.batches import Batches

STORED = Path(__file__).parents[2] / "test/fixtures/stored/d663b0e6"


def numbers(text):
    return [float(number) for number in re.findall(r"[\d.]+", text)]


def test_a_site_of_d663b0e6_resumes_with_its_optimizer_and_local_tensors():
    shutil.copytree(STORED / "torch", "torch")
    printed = subprocess.check_output([PYTHON, STORED / "loop.py"], text=True, timeout=HANG_SECONDS)
    assert numbers(printed) == pytest.approx(numbers((STORED / "torch.expected.txt").read_text()), abs=2e-3)


def resumed(release, edit=lambda script: script):
    shutil.copytree(STORED.with_name(release), ".", dirs_exist_ok=True)
    # These directories hold no keys, so the sites return under new identities, and their former ones count as lost.
    script = Path("loop.py").read_text().replace("wait_timeout=", "allow_missing=True, wait_timeout=")
    Path("loop.py").write_text(edit(script))
    environment = os.environ | {"MURMUR_RUN_KEY": b64encode(32 * b"0").decode()}
    return subprocess.check_output([PYTHON, "loop.py"], text=True, env=environment, timeout=3 * HANG_SECONDS)


def test_sparse_and_secure_sites_of_a14b76ab_resume_and_end_with_one_model():
    printed = resumed("a14b76ab", lambda script: script.replace("linger=10,", 'linger=10, migrate=kind == "secure",'))
    sparse, secure = Path("torch.expected.txt").read_text().splitlines()
    # Masked local-sgd goes on as masked all-reduce, whose joiners must not get a site's own moments.
    assert printed.splitlines() == [sparse, secure.replace("moments True", "moments False")]


def test_a_secure_site_of_a14b76ab_asks_before_it_changes_its_algorithm():
    shutil.copytree(STORED.with_name("a14b76ab") / "secure-a", "site")
    model = nn.Sequential(nn.Linear(4, 32, bias=False), nn.BatchNorm1d(32), nn.Tanh(), nn.Linear(32, 2))
    optimizer, settings = torch.optim.Adam(model.parameters()), {"averaging.secure": True, "checkpoint.keep": 1}
    with pytest.raises(murmur_mesh.AnswerNeeded, match=r"masked all-reduce\? If so, pass migrate=True$"):
        murmur_mesh.start(model, optimizer, settings=settings, directory="site", **LOCAL)


def test_sites_of_205f1de3_load_their_kept_models_and_follow_a_stored_rollback():
    # `back` had converged at a loss of 0.024, around which it then swings. Its spoiled model had 3.4.
    printed = re.sub(r"(?m)^(back: .* improved) False$", r"\1 True", resumed("205f1de3"))
    assert printed == Path("torch.expected.txt").read_text()
    events = map(json.loads, Path("back-b/events.jsonl").read_text().splitlines())
    assert [event["loss"] for event in events if event["type"] == "evaluation"][-1] < 0.15
    assert any(Path("back-b/own-model").glob("*.safetensors"))


def test_sparse_sites_of_fb77b2c3_resume_with_their_declared_scheduler():
    shutil.copytree(STORED.with_name("fb77b2c3"), ".", dirs_exist_ok=True)
    # Each site's Ed25519 seed is the name of its directory. These are the public halves.
    for site, public in {
        "torch-a": "07711edf0433909e75437cd09cba3de6ba37778d690e8ebe64766ca05d9c1a57",
        "torch-b": "b376606db51d2e870d74e1467b6bd690bd36359e381943a0f2cb17affacb1932",
    }.items():
        Path(site, "identity.key").write_bytes(b"\x08\x01\x12\x40" + site.ljust(32).encode() + bytes.fromhex(public))
    Path("torch-a/run.key").write_bytes(b64encode(32 * b"0"))
    Path("loop.py").write_text(Path("loop.py").read_text().replace("{28550 + k}", "0"))
    printed = subprocess.check_output([PYTHON, "loop.py"], text=True, timeout=3 * HANG_SECONDS)
    assert printed == Path("torch.expected.txt").read_text()


def test_a_script_of_22090865_finds_its_unfinished_run_and_goes_on_as_it_did():
    shutil.copytree(STORED.with_name("22090865"), ".", dirs_exist_ok=True)
    printed = subprocess.check_output([PYTHON, "loop.py"], text=True, timeout=HANG_SECONDS)
    assert numbers(printed) == pytest.approx(numbers(Path("torch.expected.txt").read_text()), abs=2e-3)


@pytest.mark.parametrize("release", ["17cda4d4", "d88e9224"])
def test_two_scripts_find_their_runs_and_end_with_one_model(release):
    shutil.copytree(STORED.with_name(release), ".", dirs_exist_ok=True)
    for site, public in {
        "runs/pytorch-a": "b8d152aa0ccaeb26ed71795c81dff8ba9a87e28c288316362e89319b4535ab18",
        "runs/pytorch-b": "44fcc5ea2d1b6b809ee1a9d34c253a9d57c3550fb6207826353d7fe687a812bb",
    }.items():
        Path(site, "identity.key").write_bytes(b"\x08\x01\x12\x40" + site.ljust(32).encode() + bytes.fromhex(public))
    Path("runs/pytorch-a/run.key").write_bytes(b64encode(32 * b"0"))
    # The runs hold a hash of the script, so its ports cannot be changed.
    sites = [subprocess.Popen([PYTHON, "loop.py", site], stdout=subprocess.PIPE, text=True) for site in "ab"]
    try:
        printed = [site.communicate(timeout=3 * HANG_SECONDS)[0].splitlines() for site in sites]
    finally:
        for site in sites:
            site.kill()
    assert [lines[0] for lines in printed] == Path("loop.expected.txt").read_text().splitlines()
    assert [lines[1].split(" with ")[0] for lines in printed] == ["ends at 120"] * 2
    assert printed[0][2] == printed[1][2]


@pytest.mark.filterwarnings("error")
def test_a_position_opens_with_and_without_the_length_of_an_epoch():
    stored = STORED.with_name("fb77b2c3") / "torch-a/batches.pt"
    saved = torch.load(stored)
    torch.save(saved[:3], shorter := Path("batches.pt"))
    step, position = saved[0]
    for path in stored, shorter:
        batches = Batches(range(1000), keeps_position=False)
        batches.resume(path)
        batches.seek(step)
        assert next(batches.read(repeats=True)) == position
