import { mkdir, mkdtemp, readdir, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { CommandContext } from '../../../../src/cli/terminal/context.ts'
import { plainChat } from '../../../../src/compute/data/chat/chat-template.ts'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { hashFile } from '../../../../src/core/files/hash-file.ts'
import { openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import { familyFolder, readFamily, writeFamily } from '../../../../src/pretrained/variants/family-file.ts'
import { variantPath } from '../../../../src/pretrained/variants/variant-path.ts'
import type { OpenedLanguageModel } from '../../../../src/run/model/open-language-model.ts'
import { openVariant, timeModel } from '../../../../src/tasks/models/open-variant.ts'
import { type MakeFamilyInit, makeFamily } from '../../../../src/tasks/shrink/make-family.ts'
import { retrainVariant } from '../../../../src/tasks/shrink/retrain-variant.ts'
import { waitLonger } from '../../../support/patient-clock.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'

const settings: ModelConfig = { kind: 'gpt', layers: 2, width: 32, heads: 4, context: 32 }
const { signal } = new AbortController()
waitLonger() // for the last checkpoint of an interrupted retraining
process.env.XDG_CACHE_HOME = join(processFolder(), 'cache') // where runs keep their teachers

async function tinyModel(changes: Partial<ModelConfig> = {}): Promise<OpenedLanguageModel> {
  const own = { ...settings, ...changes } as ModelConfig
  const random = await randomLanguageModel(own, byteTokenizer.vocabulary)
  const text = { tokenizer: byteTokenizer, chat: plainChat, begins: [], ends: [] }
  return { name: 'tiny', path: 'tiny', settings: own, ...random, ...text }
}

async function folder(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'murmur-family-'))
  t.teardown(() => rm(path, { recursive: true }))
  return path
}

/** @param last interrupts it when this task begins */
async function make(
  path: string,
  model: OpenedLanguageModel,
  remove: number[],
  changes: Partial<MakeFamilyInit> = {},
  last?: string,
) {
  const tasks = new Set<string>()
  const interrupted = new AbortController()
  const onProgress = (task: string) => {
    tasks.add(task)
    if (task === last) interrupted.abort(new Error('enough'))
  }
  const init = { folder: path, remove, weights: 'int8', threads: 1, steps: 0, onInvitation() {}, onProgress } as const
  const family = await makeFamily(model, { ...init, ...changes }, interrupted.signal)
  return { family, tasks: [...tasks] }
}

test('a family has the whole model and smaller ones, which are files of their own', async t => {
  const path = await folder(t)
  const { family } = await make(path, await tinyModel(), [0.5, 0.25])
  t.deepEqual(
    family.variants.map(({ name, removed }) => [name, removed]),
    [
      ['full', 0],
      ['minus-25', 0.25],
      ['minus-50', 0.5],
    ],
  )
  t.deepEqual(await readFamily(path), family)
  for (const { confidence, removed } of family.variants) t.is(confidence !== undefined, removed > 0)
  const sizes = await Promise.all(
    family.variants.map(async variant => {
      const { settings, memory } = await openGguf(await variantPath(path, family, variant, signal))
      t.is(memory.layout.length, variant.parameters)
      const pruned = 'pruned' in settings && settings.pruned
      return pruned ? [pruned.heads, pruned.inner].map(counts => counts.reduce((sum, count) => sum + count)) : undefined
    }),
  )
  t.deepEqual(sizes, [undefined, [6, 192], [4, 128]])
  const smallest = await variantPath(path, family, family.variants[2]!, signal)
  t.true((await timeModel(smallest, { weights: 'int8', threads: 1 }, signal)) > 0)
})

test('what is there and intact is not made again', async t => {
  const path = await folder(t)
  const model = await tinyModel()
  const { family } = await make(path, model, [0.25, 0.5])
  const [full, , half] = family.variants
  const made = (await stat(join(path, half!.file))).mtimeMs
  await truncate(join(path, full!.file), 100)
  const again = await make(path, model, [0.5, 0.75], { earlier: family })
  t.deepEqual(
    again.family.variants.map(({ name }) => name),
    ['full', 'minus-25', 'minus-50', 'minus-75'],
  )
  t.false(again.tasks.includes('writing minus-50'))
  t.is((await stat(join(path, half!.file))).mtimeMs, made)
  await t.notThrowsAsync(variantPath(path, again.family, again.family.variants[0]!, signal))
  const other = await tinyModel({ heads: 2 })
  await t.throwsAsync(make(path, other, [0.5], { earlier: family }), {
    code: 'USAGE',
    message: /variants of tiny in int8, measured on Moby-Dick; --force/,
  })
  const data = [tinyTextFile(path)]
  await t.throwsAsync(make(path, model, [0.5], { earlier: family, data }), { message: /--force overwrites it/ })
})

test('a family continues that was interrupted before its first model was measured', async t => {
  const path = await folder(t)
  const model = await tinyModel()
  await mkdir(join(path, 'retraining-minus-50')) // of another family: --force makes all anew
  await t.throwsAsync(make(path, model, [0.5], {}, 'measuring full'), { message: 'enough' })
  t.deepEqual((await readdir(path)).toSorted(), ['family.json', 'tiny-full.gguf'])
  t.is(await familyFolder(path), path)
  await t.throwsAsync(openVariant({ signal } as CommandContext, path, { tokens: () => 1 }), { message: /no model yet/ })
  const { family } = await make(path, model, [0.5], { earlier: await readFamily(path) })
  t.is(family.variants.length, 2)
})

test('an interrupted retraining continues, but not with another teacher or other steps', async t => {
  const path = await folder(t)
  const model = await tinyModel()
  const common = { name: 'minus-50', folder: path, data: [tinyTextFile(path)], threads: 1, onInvitation() {} }
  /** Makes a few steps of so many that the trainer's thread is not done before the interruption. @returns the first one */
  const retrain = async (name: string, steps: number) => {
    const file = `${name}.gguf`
    await writeGguf(join(path, file), await planGguf({ ...model, name }, 'float32'), signal)
    const teacher = { file, sha256: await hashFile(join(path, file)) }
    const made: number[] = []
    const interrupted = new AbortController()
    const onProgress = (task: string, done: number) => {
      if (task.includes('loss')) made.push(Math.round(done * steps))
      if (made.length === 5) interrupted.abort(new Error('enough'))
    }
    const init = { ...common, teacher, steps, onProgress }
    await t.throwsAsync(retrainVariant(model, init, interrupted.signal), { message: 'enough' })
    return made[0]!
  }
  t.is(await retrain('first', 300_000), 1)
  t.true((await retrain('first', 300_000)) > 5)
  t.is(await retrain('second', 300_000), 1)
  t.is(await retrain('second', 200_000), 1)
})

test('models that cannot be pruned, and shares that leave nothing, are refused at once', async t => {
  const path = join(await folder(t), 'none')
  await t.throwsAsync(make(path, await tinyModel({ experts: 2, route: 'token' }), [0.5]), { message: /experts/ })
  await t.throwsAsync(make(path, await tinyModel(), [0.5, 0.8]), { message: /at most 0.75.*, got 0.8/ })
  await t.throwsAsync(stat(path), { code: 'ENOENT' })
})

test('a variant that is missing, damaged or of another model is refused in one line', async t => {
  const [path, other] = [await folder(t), await folder(t)]
  const { family } = await make(path, await tinyModel(), [0.5])
  const { family: strange } = await make(other, await tinyModel({ heads: 2 }), [0.5])
  const [full, half] = family.variants
  const mixed = { ...family, source: strange.source }
  await t.throwsAsync(variantPath(path, mixed, full!, signal), { code: 'CHECKPOINT_INVALID', message: /another model/ })
  await writeFile(join(path, half!.file), 'x')
  await t.throwsAsync(variantPath(path, family, half!, signal), { code: 'MODEL_MISMATCH', message: /damaged/ })
  await rm(join(path, half!.file))
  await t.throwsAsync(variantPath(path, family, half!, signal), { code: 'MODEL_MISSING', message: /missing/ })
})

test('a family.json that names files elsewhere, or is damaged, is refused', async t => {
  const path = await folder(t)
  const { family } = await make(path, await tinyModel(), [0.5])
  for (const file of ['../secret.gguf', '/etc/secret.gguf', 'C:\\secret.gguf', '..\\secret.gguf']) {
    const variants = [{ ...family.variants[0]!, file }]
    await t.throwsAsync(writeFamily(path, { ...family, variants }))
    await writeFile(join(path, 'family.json'), JSON.stringify({ ...family, variants }))
    await t.throwsAsync(readFamily(path), { code: 'CHECKPOINT_INVALID', message: /variants.0.file/ })
  }
  await writeFile(join(path, 'family.json'), '{"variants":')
  await t.throwsAsync(readFamily(path), { code: 'CHECKPOINT_INVALID', message: /its content/ })
})
