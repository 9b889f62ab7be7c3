import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { CommandContext } from '../../../../src/cli/terminal/context.ts'
import { Output } from '../../../../src/cli/terminal/output.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import type { AdapterChanges } from '../../../../src/compute/models/adapter-changes.ts'
import { tensorOf } from '../../../../src/compute/models/model-memory.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { hashFile } from '../../../../src/core/files/hash-file.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { layoutModel } from '../../../../src/core/model/shard-layout.ts'
import { openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import { writePeft } from '../../../../src/pretrained/huggingface/write-peft.ts'
import { type GeneratorInit, generatorOf } from '../../../../src/pretrained/open-model.ts'
import type { AnyModel } from '../../../../src/pretrained/streamed-model.ts'
import { streamAdapted } from '../../../../src/run/adapters/adapted-model.ts'
import { openAdapter } from '../../../../src/run/adapters/open-adapter.ts'
import { openAdapters } from '../../../../src/run/adapters/open-adapters.ts'
import { writeCheckpoint } from '../../../../src/run/checkpoint/checkpoint.ts'
import { openCheckpoint } from '../../../../src/run/checkpoint/open-checkpoint.ts'
import { openLanguageModel } from '../../../../src/run/model/open-language-model.ts'
import { followTraining, trainedLanguageModel } from '../../../../src/run/model/trained-language-model.ts'
import { openFirstWeights } from '../../../../src/run/opening/first-weights.ts'
import { identifyFiles } from '../../../../src/run/opening/identify-files.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { openAdapted } from '../../../../src/tasks/models/open-adapted.ts'
import { ggufFile } from '../../../support/gguf-file.ts'
import { relativeError } from '../../../support/relative-error.ts'
import { tinyGpt2, tinyLlama } from '../../../support/tiny-gguf.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const folder = processFolder()
process.env.XDG_CACHE_HOME = mkdtempSync(join(folder, 'cache-'))
const [llama, gpt2] = [join(folder, 'llama.gguf'), join(folder, 'gpt2.gguf')]
writeFileSync(llama, ggufFile(tinyLlama()))
writeFileSync(gpt2, ggufFile(tinyGpt2()))

const ignore = () => {}

/** A checkpoint of a run that adapts a base, with random parameters. */
async function adapterOf(base: string, settings = {}): Promise<string> {
  const text = `{name: whale, data: ${JSON.stringify(settings)}, base: ${base}, adapter: {rank: 2, context: 8, targets: [c_attn]}}`
  const given = parseSpecification(base === llama ? text.replace('c_attn', 'q_proj, down_proj') : text)
  const specification = await identifyFiles(given, folder, new AbortController().signal)
  const opened = await openGguf(base)
  const data = { kind: 'text', vocabulary: opened.model.vocabulary } as const
  const model = await createModel(specification.model)({ data, seed: 0, file: '', base: opened })
  const { tensors, length } = layoutModel(model.parameters, 'auto')
  const stream = random('adapter')
  const state = {
    tensors,
    parameters: Float32Array.from({ length }, () => stream.normal()),
    optimizer: {},
    step: 7,
    optimizerAge: 7,
    tokens: 7,
    batches: stream.save(),
    runId: runId(specification),
    specification: canonicalSpecification(specification),
  }
  return (await writeCheckpoint(mkdtempSync(join(folder, 'run-')), state, { keep: 1 })).path
}

const open = (path: string) =>
  openLanguageModel(
    path,
    { audience: 'home', fetchShards: () => Promise.reject(new Error('no network')) },
    ignore,
    new AbortController().signal,
  )

test.serial('a checkpoint of an adapter opens as its base with what the adapter adds', async t => {
  const [adapted, base] = [await open(await adapterOf(llama)), await openGguf(llama)]
  t.like(adapted, { name: 'whale', step: 7, settings: base.settings, ends: base.ends, begins: base.begins })
  const question = [{ role: 'user', content: 'Ahoy' }] as const
  t.is(adapted.chat(question), base.chat(question))
  const changed = base.memory.layout.tensors
    .map(({ name }) => name)
    .filter(name => tensorOf(adapted.memory, name).some((value, i) => value !== tensorOf(base.memory, name)[i]))
  t.deepEqual(
    changed,
    [0, 1].flatMap(i => [`model.layers.${i}.self_attn.q_proj.weight`, `model.layers.${i}.mlp.down_proj.weight`]),
  )
})

test.serial('an adapter for another base is refused, and both are named', async t => {
  const path = await adapterOf(llama)
  const base = { path: gpt2, sha256: await hashFile(gpt2), model: (await openGguf(gpt2)).model }
  const [own, other] = [await hashFile(llama), base.sha256]
  await t.throwsAsync(openAdapter(path, base, ignore, { audience: 'home' }), {
    code: 'MODEL_MISMATCH',
    message: `The adapter ${path} changes ${llama} (SHA-256 ${own}), not ${gpt2} (SHA-256 ${other})`,
  })
  const run = {
    model: parseSpecification('{base: a.gguf, adapter: {}}').model,
    base: { file: 'b.gguf', sha256: other, bytes: 1 },
  }
  await t.throwsAsync(openFirstWeights(path, run), { code: 'MODEL_MISMATCH', message: /, not b\.gguf \(/ })
  const { changes } = await openAdapter(await adapterOf(gpt2), base, ignore, { audience: 'home' })
  t.deepEqual([...(changes as AdapterChanges).keys()], ['h.0.attn.c_attn.weight', 'h.1.attn.c_attn.weight'])
  t.like((changes as AdapterChanges).get('h.1.attn.c_attn.weight'), {
    rank: 2,
    inputs: 32,
    outputs: 96,
    isInputsFirst: true,
  })
})

test.serial('several adapters of one base open by their names, each only once', async t => {
  const base = await openGguf(llama)
  const never = new AbortController().signal
  const named = { ...base, path: llama, name: 'llama' }
  const [path, other] = [await adapterOf(llama), await adapterOf(gpt2)]
  t.deepEqual([...(await openAdapters([path], named, ignore, never, { audience: 'home' })).keys()], ['whale'])
  await t.throwsAsync(openAdapters([path, path], named, ignore, never, { audience: 'home' }), {
    code: 'USAGE',
    message: /called whale$/,
  })
  await t.throwsAsync(openAdapters([path, other], named, ignore, never, { audience: 'home' }), {
    code: 'MODEL_MISMATCH',
  })
  await t.throwsAsync(openAdapters([path], { ...named, path: folder }, ignore, never, { audience: 'home' }), {
    code: 'USAGE',
  })
})

test.serial('a served adapter has the system message that it was trained with, and its base does not', async t => {
  await using resources = new AsyncDisposableStack()
  const context = { output: new Output(process, { json: false, quiet: true }), signal: new AbortController().signal }
  const path = await adapterOf(llama, { system: 'Ahoy' })
  const options = { backend: 'cpu', threads: 1 } as const
  const { model, adapted } = await openAdapted(context as CommandContext, llama, [path], options, resources)
  const question = { role: 'user', content: 'Where?' } as const
  t.is(adapted[0]!.chat([question]), model.chat([{ role: 'system', content: 'Ahoy' }, question]))
  t.notRegex(model.chat([question]), /Ahoy/)
})

test.serial('without the base on this machine, the message says how to get it', async t => {
  const path = await adapterOf(gpt2)
  rmSync(process.env.XDG_CACHE_HOME!, { recursive: true })
  await t.notThrowsAsync(open(path)) // it is still where the run found it
  renameSync(gpt2, `${gpt2}.moved`)
  await t.throwsAsync(open(path), {
    code: 'MODEL_MISSING',
    message:
      /^This machine has no copy of the model .*gpt2\.gguf \(.* kB, SHA-256 [0-9a-f]{64}\): put it at .*, or join its run/,
  })
  renameSync(`${gpt2}.moved`, gpt2)
})

const { signal } = new AbortController()

async function scores(generator: TokenGenerator, adapter?: string): Promise<Float32Array> {
  const reviewed = await generator.review([5, 9, 2, 7, 3, 8], 1, signal, adapter)
  return Float32Array.from(reviewed, ({ logProbability }) => logProbability)
}

async function scoresOf(model: AnyModel, init: Partial<GeneratorInit>, adapter?: string): Promise<Float32Array> {
  const generator = await generatorOf(model, { ...init, signal })
  return await scores(generator, adapter).finally(() => generator.close())
}

for (const [name, base] of Object.entries({ llama, gpt2 })) {
  test.serial(`${name}: merging tensor by tensor generates and exports exactly as merging in memory`, async t => {
    const path = await adapterOf(base)
    const [streamed, whole] = [await streamAdapted(await openCheckpoint(path, ignore)), await open(path)]
    const untuned = await scoresOf({ ...streamed, lora: undefined }, {}) // the cache must tell the two apart
    const expected = await scoresOf(whole, {})
    t.notDeepEqual(untuned, expected)
    t.deepEqual(await scoresOf(streamed, {}), expected)
    const exported = async (model: AnyModel): Promise<string> => {
      await writeGguf(join(folder, 'out.gguf'), await planGguf(model, 'bfloat16'), signal)
      return await hashFile(join(folder, 'out.gguf'))
    }
    t.is(await exported(streamed), await exported(whole))
  })
}

test.serial('with int4 weights an adapter is not rounded', async t => {
  const model = await streamAdapted(await openCheckpoint(await adapterOf(llama), ignore))
  const beside = { weights: 'int4', adapters: new Map([['whale', model.lora!]]) } as const
  t.deepEqual(await scoresOf(model, { weights: 'int4' }), await scoresOf(await openGguf(llama), beside, 'whale'))
})

test.serial('a peer that serves while it trains answers with its newest adapter', async t => {
  const checkpoint = await openCheckpoint(await adapterOf(llama), ignore)
  const { specification, state } = checkpoint
  const layout = layoutParameters(state.tensors.map(tensor => ({ ...tensor, part: 'blocks' })))
  let scale = 5
  const snapshot = async (_: number, into: Float32Array) => {
    into.set(state.parameters.map(value => scale * value))
    return { step: 1 }
  }
  const model = await trainedLanguageModel({ specification, trainer: { layout, snapshot } as unknown as Trainer })
  const generator = await followTraining(model, { signal })
  t.teardown(() => generator.close())
  const adapters = new Map([['whale', (await streamAdapted(checkpoint)).lora!]])
  const expected = await scoresOf(await openGguf(llama), { adapters }, 'whale')
  t.true(relativeError(await scores(generator), expected) > 1e-3)
  scale = 1
  t.deepEqual(await scores(generator), expected)
})

test.serial('an adapter is written as PEFT names it', async t => {
  const { specification, state } = await openCheckpoint(await adapterOf(gpt2), ignore)
  const { model: settings } = specification
  if (settings.kind !== 'adapter') return t.fail()
  const [weights, config] = await writePeft(join(folder, 'peft'), { settings, state, kind: 'gpt' })
  t.like(JSON.parse(readFileSync(config!, 'utf8')), {
    r: 2,
    lora_alpha: 16,
    target_modules: ['c_attn'],
    fan_in_fan_out: true,
  })
  t.true(
    readFileSync(weights!).includes(
      '"base_model.model.transformer.h.0.attn.c_attn.lora_A.weight":{"dtype":"F32","shape":[2,32]',
    ),
  )
})
