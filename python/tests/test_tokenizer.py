"""What sites compare of their tokenizers and frozen weights."""

import json
from types import SimpleNamespace

import pytest
import torch
from peft import LoraConfig, get_peft_model
from support import LOCAL, events, network
from tokenizers import Tokenizer, models
from transformers import (
    LlamaConfig,
    LlamaForCausalLM,
    LlamaForSequenceClassification,
    PreTrainedTokenizerFast,
    Trainer,
    TrainingArguments,
)

import murmur_mesh
from murmur_mesh import MurmurError
from murmur_mesh._model.frozen import Frozen
from murmur_mesh._model.model import announcement, model_entries
from murmur_mesh._model.roles import Roles
from murmur_mesh._model.tokenizer import describe_tokenizer, find_tokenizer
from murmur_mesh._tensors.ranks import Site

SIZES = {"vocab_size": 8, "hidden_size": 8, "intermediate_size": 8, "num_attention_heads": 2, "num_hidden_layers": 1}


def tokenizer_with(*added, words=("a", "b"), template=None):
    inner = Tokenizer(models.WordLevel({word: i for i, word in enumerate(words)}, unk_token=words[0]))
    tokenizer = PreTrainedTokenizerFast(tokenizer_object=inner, chat_template=template)
    tokenizer.add_tokens(list(added))
    return tokenizer


def described(tokenizer, model=None, local=()):
    model = model or network()
    return describe_tokenizer(tokenizer, model, model_entries(model, Roles(local, None)))


def test_a_large_vocabulary_is_compared_token_by_token_and_a_template_with_a_warning():
    words = [f"▁слово{i}" for i in range(150_000)]
    own = tokenizer_with("<billing>", "<delivery>", words=words, template="first")
    with murmur_mesh.start(network(), None, tokenizer=own, **LOCAL) as founder:
        trainer = Trainer(
            network(),
            TrainingArguments("out", max_steps=1, use_cpu=True, report_to="none"),
            train_dataset=[{}],
            processing_class=tokenizer_with("<delivery>", "<billing>", words=words),
            callbacks=[murmur_mesh.MurmurCallback(founder.invitation, **LOCAL)],
        )
        with pytest.raises(MurmurError, match='token 150000 is "<delivery>" here and "<billing>" in the run'):
            trainer.train()
        own.chat_template = "second"
        murmur_mesh.join(network(), None, founder.invitation, tokenizer=own, directory="joiner", **LOCAL).leave()
    assert "template-differs" in [event["reason"] for event in events("joiner", "warning")]


def test_every_form_of_a_tokenizer_gives_the_same_tokens():
    tokenizer = tokenizer_with("c")
    forms = tokenizer, tokenizer.backend_tokenizer, SimpleNamespace(tokenizer=tokenizer), {"c": 2, "a": 0, "b": 1}
    for each in (*forms, ["a", "b", "c"]):
        assert described(each) == {"tokens": ["a", "b", "c"]}
    assert described({"a": 0, "c": 2}) == {"tokens": ["a", "", "c"]}
    for wrong in "owner/model", {0: "a"}, {"a", "b"}, []:
        with pytest.raises(MurmurError, match="Expected tokenizer"):
            described(wrong)


def test_a_vocabulary_beyond_a_message_is_compared_by_its_checksum():
    first, second = (described({"a": 0, last: 2**40}) for last in "bc")
    assert first != second
    assert len(json.dumps(first)) < 100


def test_a_template_is_the_same_with_other_line_ends():
    first, same, other = (described(tokenizer_with(template=each)) for each in ("a\nb", "a\r\nb\r\n", "a b"))
    assert first == same != other


def test_only_what_has_a_vocabulary_is_found():
    tokenizer = tokenizer_with()
    others = None, network(), SimpleNamespace(tokenizer="owner/model"), SimpleNamespace(get_vocab=lambda name: {})
    assert find_tokenizer(*others) is None
    for holder in SimpleNamespace(tokenizer=tokenizer), SimpleNamespace(processor=SimpleNamespace(tokenizer=tokenizer)):
        assert described(find_tokenizer(*others, holder)) == {"tokens": ["a", "b"]}


def test_sites_with_local_embeddings_keep_their_vocabularies():
    model = LlamaForCausalLM(LlamaConfig(**SIZES))
    assert described(["a"], model, local=["*.embed_tokens.*", "lm_head.*"]) == {}
    assert described(["a"], model, local=["*.embed_tokens.*"]) == {"tokens": ["a"]}


def compared(kind, changed, config, **lora):
    torch.manual_seed(0)
    base = kind(LlamaConfig(**SIZES, **config))
    if changed:
        torch.nn.init.normal_(base.get_parameter(changed))
    model = get_peft_model(base, LoraConfig(**lora))
    roles, site = Roles((), None), Site(torch.device("cpu"))
    entries = model_entries(model, roles)
    fingerprint = Frozen(model, entries, roles, site).fingerprint(is_final=True)
    return announcement(model, entries, site)["constants"], fingerprint


def test_the_original_of_a_head_that_peft_trains_is_not_compared():
    first, second = (
        compared(LlamaForSequenceClassification, changed, {}, task_type="SEQ_CLS") for changed in (None, "score.weight")
    )
    assert first == second


def test_such_an_original_is_compared_where_another_layer_uses_it():
    with pytest.warns(UserWarning, match="tie"):
        first, second = (
            compared(LlamaForCausalLM, changed, {"tie_word_embeddings": True}, modules_to_save=["embed_tokens"])
            for changed in (None, "lm_head.weight")
        )
    assert first[0] != second[0]
    assert first[1] != second[1]
