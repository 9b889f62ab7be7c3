import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { TokenGenerator } from '../../src/compute/generate/token-generator.ts'
import { AdapterSet } from '../../src/compute/pytorch/adapter-set.ts'
import { PythonWorker } from '../../src/compute/pytorch/python-worker.ts'
import { PytorchGenerator } from '../../src/compute/pytorch/pytorch-generator.ts'
import { folderToGguf } from '../../src/pretrained/gguf/folder-to-gguf.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { configText } from '../../src/pretrained/huggingface/config-floats.ts'
import { describeModelFolder } from '../../src/pretrained/huggingface/model-folder.ts'
import { readTaggedConfig } from '../../src/pretrained/huggingface/read-json.ts'
import { describePeft, readPeft } from '../../src/pretrained/huggingface/read-peft.ts'
import { generatorOf } from '../../src/pretrained/open-model.ts'
import { streamModel } from '../../src/pretrained/streamed-model.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { chat } from '../support/adapter-step.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { hubFolder, PYTORCH_ON_CPU, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { tinyGpt2, tinyLlama } from '../support/tiny-gguf.ts'
import { STOP, specialIds, tinyModelFolder } from '../support/tiny-model-folder.ts'
import { families } from './families.ts'

Object.assign(process.env, PYTORCH_ON_CPU)

const { signal } = new AbortController()
const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--threads', '1']

const examples = (prompt: string, completion: string, length: number): string =>
  fileWith('examples.jsonl', jsonl(Array.from({ length }, (_, i) => ({ prompt: `${prompt} ${7 * i}`, completion }))))

async function result(...args: string[]): Promise<Record<string, unknown>> {
  const { stdout } = await murmurInProcess(...args, '--json').ended
  return JSON.parse(stdout.trim().split('\n').at(-1)!)
}

withPython("ten steps on SmolLM2 have the built-in engine's losses", async t => {
  const run = [
    '--base',
    await hubFolder(SMOL_LM),
    '--data',
    examples('Where is parcel', 'On its way.', 24),
    '--set',
    'data.system=Help.',
  ]
  const losses: number[][] = []
  for (const backend of ['cpu', 'pytorch']) {
    const peer = spawnMurmur(t, [
      'train',
      ...run,
      '--steps',
      '10',
      '--batch',
      '2',
      '--threads',
      '1',
      '--backend',
      backend,
      '-d',
      folderWith({}),
    ])
    const { code, err } = await peer.ended
    t.is(code, 0, err)
    t.is(peer.latest('trainer')?.backend, backend)
    losses.push(peer.all('step').map(({ loss }) => loss))
  }
  const [ours, theirs] = losses as [number[], number[]]
  const worst = Math.max(...ours.map((loss, i) => Math.abs(loss - theirs[i]!)))
  t.log(`losses ${ours[0]} to ${ours.at(-1)}, differing by ${worst}`)
  t.is(ours.length, 10)
  t.true(worst < 1e-3)
})

withPython('transformers computes the GGUF copy of every built-in family as the engine does', async t => {
  const saved = Object.values(families).map(family => ({ ...family, folder: folderWith({}) }))
  await runPython('tiny_families.py', { task: 'save', families: saved, conversations: [chat('When?', 'Now.')] })
  for (const { folder } of saved) await folderToGguf(join(folder, 'base'), join(folder, 'base.gguf'), signal)
  const quantized = join(folderWith({}), 'int4.gguf')
  await result('export', fileWith('llama.gguf', ggufFile(tinyLlama())), '--gguf', quantized, '--weights', 'int4')
  const scores = async (generator: TokenGenerator): Promise<Float32Array> =>
    Float32Array.from(await generator.review([5, 9, 2, 7, 3, 8, 11, 4], 1, signal), each => each.logProbability)
  await using worker = await PythonWorker.start()
  for (const path of [
    quantized,
    fileWith('gpt2.gguf', ggufFile(tinyGpt2())),
    ...saved.map(({ folder }) => join(folder, 'base.gguf')),
  ]) {
    const [model, { transformers }] = [await openGguf(path), await storedBase(path)]
    await worker.request('load', { ...transformers, threads: 1, memory: { free: 1e10, used: 0 }, weights: 'float32' })
    const limits = { context: 8, sequences: 1, symbols: model.tokenizer.vocabulary }
    const theirs = await scores(
      new PytorchGenerator({ worker, summary: '', weights: '' }, new AdapterSet(undefined), limits),
    )
    const engine = await generatorOf(model, { weights: 'float32', context: 8, signal })
    const error = relativeError(theirs, await scores(engine).finally(() => engine.close()))
    t.true(error < 1e-4, `${transformers?.config.model_type}: ${error}`)
  }
})

/** Two sites with different data. The joiner has an empty cache, so it must fetch the base. @returns the founder's directory */
async function twoSites(
  t: ExecutionContext,
  base: string,
  backends: [string, string],
  expected: string[],
  ...more: string[]
): Promise<string> {
  const runs = [folderWith({}), folderWith({})] as const
  const settings = ['--base', base, '--steps', '20', '--learning-rate', '0.01', '--wait-for', '2', ...more]
  const founder = spawnMurmur(t, [
    'start',
    ...settings,
    '--data',
    examples('cat', 'purr', 40),
    '--backend',
    backends[0],
    '-d',
    runs[0],
    ...LOCAL,
  ])
  const [invitation] = (await founder.listening()).invitations
  const env = { XDG_CACHE_HOME: folderWith({}) }
  const joiner = spawnMurmur(
    t,
    [
      'join',
      invitation!,
      '--data',
      examples('the dog', 'growl', 20),
      '--backend',
      backends[1],
      '-d',
      runs[1],
      ...LOCAL,
    ],
    { env },
  )
  for (const [i, peer] of [joiner, founder].entries()) {
    const { code, err, last } = await peer.ended
    t.is(code, 0, err)
    t.is(peer.latest('trainer')?.backend, expected[1 - i])
    const { start, end } = last.validationLoss as { start: number; end: number }
    t.true(end < start, `${start} -> ${end}`)
  }
  const [a, b] = await Promise.all(runs.map(async run => (await openCheckpoint(run, () => {})).state.parameters))
  t.true(relativeError(a!, b!) < 1e-6)
  return runs[0]
}

withPython('a built-in site and a PyTorch site end with one adapter', async t => {
  await twoSites(t, await tinyModelFolder(t), ['cpu', 'pytorch'], ['cpu', 'pytorch'])
})

withPython('so they do with sparse averaging', async t => {
  await twoSites(
    t,
    await tinyModelFolder(t),
    ['pytorch', 'cpu'],
    ['pytorch', 'cpu'],
    '--set',
    'averaging.algorithm=sparse',
  )
})

const block = { hidden_size: 32, intermediate_size: 32, num_hidden_layers: 2, num_attention_heads: 2 }
const text = {
  ...block,
  num_key_value_heads: 2,
  head_dim: 16,
  vocab_size: STOP + 1,
  pad_token_id: specialIds.pad,
  initializer_range: 0.1,
}
const linear = { linear_key_head_dim: 8, linear_value_head_dim: 8, linear_num_key_heads: 2, linear_num_value_heads: 2 }
const configs = [
  { model_type: 'qwen3_5_text', ...text, ...linear, layer_types: ['linear_attention', 'full_attention'] },
  { model_type: 'granitemoe', ...text, num_local_experts: 4, num_experts_per_tok: 2 },
  // The vision tower has layers of the same last names and shapes.
  {
    model_type: 'gemma3',
    text_config: text,
    vision_config: { ...block, image_size: 28, patch_size: 14 },
    mm_tokens_per_image: 4,
  },
]

withPython(
  'two sites fine-tune a hybrid, a mixture of experts and a multimodal model, and PEFT loads the results',
  async t => {
    const bases = await Promise.all(configs.map(async config => ({ config, folder: await tinyModelFolder(t) })))
    await runPython('other_architectures.py', { task: 'save', cases: bases })
    const [prompt, count] = ['the cat', 5]
    const cases: object[] = []
    const texts: string[] = []
    for (const base of bases) {
      const run = await twoSites(t, base.folder, ['auto', 'auto'], ['pytorch', 'pytorch'])
      const folder = join(run, 'exported')
      await result('export', run, '--huggingface', folder)
      cases.push({ folder, prompt, count })
      texts.push(
        prompt + (await result('generate', run, '--prompt', prompt, '--tokens', `${count}`, '--temperature', '0')).text,
      )
    }
    type Loaded = Record<'base' | 'adapted' | 'merged', number[]> & { text: string }
    const loaded = await runPython<Loaded[]>('other_architectures.py', { task: 'load', cases })
    for (const [i, { base, adapted, merged, text }] of loaded.entries()) {
      const distance = (logits: number[]): number =>
        relativeError(Float32Array.from(logits), Float32Array.from(adapted))
      t.true(
        distance(base) > 0.1 && distance(merged) < 1e-4,
        `${configs[i]!.model_type}: ${distance(base)}, ${distance(merged)}`,
      )
      t.is(texts[i], text)
    }
  },
)

withPython('every causal configuration keeps its types, for the worker and in an export', async t => {
  const cases: string[][] = []
  for (const written of await runPython<string[]>('causal_configs.py', {})) {
    const config = await readTaggedConfig(folderWith({ 'config.json': written }))
    cases.push([written, JSON.stringify(config), configText(config)])
  }
  t.true(cases.length > 150)
  t.deepEqual(await runPython('causal_configs.py', { cases }), [])
  t.false(cases.some(([, , exported]) => /"__float__": "-?\d/.test(exported!)))
})

withPython(
  'architectures with whole floats or a wrapper class are trained and exported by the command, and transformers loads them',
  async t => {
    const { hidden_size, num_hidden_layers, vocab_size } = text
    const mamba = {
      hidden_size,
      num_hidden_layers,
      vocab_size,
      num_heads: 4,
      head_dim: 16,
      n_groups: 1,
      state_size: 8,
      chunk_size: 4,
    }
    const gemma4 = { layer_types: ['sliding_attention', 'full_attention'], vocab_size_per_layer_input: vocab_size }
    const attention = {
      layer_types: ['full_attention', 'full_attention'],
      rope_parameters: { rope_type: 'default', rope_theta: 1e4, partial_rotary_factor: 0.5, mrope_section: [2, 1, 1] },
    }
    const tower = { depth: 1, hidden_size: 16, intermediate_size: 16, num_heads: 2, out_hidden_size: 32, patch_size: 2 }
    const kinds = [
      { config: { model_type: 'gemma2', ...text } },
      { config: { model_type: 'gemma4_text', ...text, ...gemma4 }, floats: { final_logit_softcapping: 30 } },
      { config: { model_type: 'mamba2', ...mamba } },
      { config: { model_type: 'qwen3_5', text_config: { ...text, ...attention }, vision_config: tower } },
    ]
    const bases = await Promise.all(kinds.map(async kind => ({ ...kind, folder: await tinyModelFolder(t) })))
    await runPython('other_architectures.py', { task: 'save', cases: bases })
    const cases: { folder: string; prompt: string; count: number }[] = []
    for (const base of bases) {
      const run = folderWith({})
      const folder = join(run, 'exported')
      await result(
        'train',
        '--base',
        base.folder,
        '--data',
        examples('cat', 'purr', 10),
        '--steps',
        '3',
        '--learning-rate',
        '0.02',
        '--threads',
        '1',
        '-d',
        run,
      )
      await result('export', run, '--huggingface', folder)
      cases.push({ folder, prompt: 'the cat', count: 1 })
    }
    const loaded = await runPython<Record<'base' | 'adapted' | 'merged' | 'declared', number[]>[]>(
      'other_architectures.py',
      {
        task: 'load',
        cases,
      },
    )
    for (const [i, { base, adapted, merged, declared }] of loaded.entries()) {
      const [before, ...after] = [base, merged, declared].map(logits =>
        relativeError(Float32Array.from(logits), Float32Array.from(adapted)),
      )
      t.true(before! > 0.01 && Math.max(...after) < 1e-4, `${kinds[i]!.config.model_type}: ${before}, ${after}`)
    }
    const wrapped = await describePeft(join(cases.at(-1)!.folder, 'adapter'))
    const base = await streamModel(await describeModelFolder(bases.at(-1)!.folder))
    const theirs = new Map([...wrapped!.tensors].filter(([name]) => name.startsWith('model.language_model.')))
    t.deepEqual(await readPeft({ ...wrapped!, tensors: theirs }, base), await readPeft(wrapped!, base))
  },
)
