import { join } from 'node:path'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'
import { fetchShards } from '../../src/tasks/models/fetch-models.ts'
import { folderWith, inputs } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runPython, withPython } from '../support/references.ts'

const tokens = [40, 77, 114, 151, 188, 225]
const sizes = {
  vocab_size: 288,
  hidden_size: 64,
  num_hidden_layers: 2,
  num_attention_heads: 4,
  initializer_range: 0.1,
  bos_token_id: 1,
  eos_token_id: 2,
  pad_token_id: 0,
}
const llama = { ...sizes, model_type: 'llama', intermediate_size: 64, num_key_value_heads: 2 }

const cases = [
  { model: llama, peft: { r: 4, lora_alpha: 32, lora_dropout: 0.1, target_modules: 'all-linear' }, dtype: 'bfloat16' },
  { model: llama, peft: { r: 3, use_rslora: true, target_modules: '.*\\.1\\..*(q|down)_proj' } },
  { model: { ...sizes, model_type: 'gpt2' }, peft: { target_modules: ['c_attn', 'mlp.c_proj'], fan_in_fan_out: true } },
  { model: { ...llama, model_type: 'phi3' }, peft: { target_modules: 'all-linear' }, dtype: 'float16' },
  {
    model: { ...llama, model_type: 'gemma3_text', head_dim: 16 },
    peft: { peft_type: 'PROMPT_TUNING', num_virtual_tokens: 3 },
  },
  { model: llama, peft: { init_lora_weights: 'mica' } },
  { model: llama, peft: { init_lora_weights: 'nora' } },
  { model: llama, peft: { use_dora: true }, refusal: /DoRA/ },
  { model: llama, peft: { modules_to_save: ['lm_head'] }, refusal: /modules_to_save/ },
  { model: llama, peft: { target_modules: ['embed_tokens'] }, refusal: /embed_tokens/ },
  { model: llama, peft: { target_modules: ['lm_head'] }, refusal: /lm_head/ },
  { model: llama, peft: { alpha_pattern: { q_proj: 2 } }, refusal: /alpha_pattern/ },
  { model: llama, peft: { init_lora_weights: 'pissa' }, refusal: /pissa/ },
  { model: llama, peft: { bias: 'all' }, refusal: /biases/ },
  { model: llama, peft: { peft_type: 'IA3' }, refusal: /IA3/ },
].map(each => ({ ...each, folder: folderWith({}) }))

async function logitsOf(path: string): Promise<Float32Array> {
  const model = await openLanguageModel(path, { fetchShards, audience: 'home' }, () => {}, new AbortController().signal)
  const network = networkOf(model.settings, model.model.vocabulary)!
  const decoder = await Decoder.open({ ...model, network, context: 16 })
  const all = Int32Array.of(...new Int32Array(model.softPrompt?.virtualTokens ?? 0), ...tokens)
  const logits = (await decoder.run({ first: 0, lengths: [0], tokens: all, wanted: all.map((_, i) => i) })).slice()
  await decoder.close()
  return logits
}

withPython("PEFT's adapters give PEFT's logits, also as the start of a run, or are refused by name", async t => {
  process.env.XDG_CACHE_HOME = folderWith({})
  const tokenizer = join(inputs, '../stored/d400c9fe/base')
  const expected = await runPython<number[][]>('peft_adapters.py', { cases, tokens, tokenizer })
  for (const [i, { folder, refusal, peft }] of cases.entries()) {
    const [adapter, run] = [join(folder, 'adapter'), join(folder, 'run')]
    if (refusal) {
      await t.throwsAsync(logitsOf(adapter), { code: 'CHECKPOINT_INVALID', message: refusal })
      continue
    }
    const still = ['--steps', '1', '--learning-rate', '1e-12', '--backend', 'cpu', '--threads', '1']
    await murmurInProcess(
      'train',
      '--weights',
      adapter,
      '--data',
      join(inputs, 'meaning/chat.jsonl'),
      '-d',
      run,
      ...still,
    ).ended
    for (const path of [adapter, run]) {
      const logits = await logitsOf(path)
      const error = Math.max(...expected[i]!.map((value, at) => Math.abs(value - logits[at]!)))
      t.true(error < 1e-4, `${JSON.stringify(peft)} in ${path}: ${error}`)
    }
  }
})
