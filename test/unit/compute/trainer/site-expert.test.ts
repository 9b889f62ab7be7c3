import test, { type ExecutionContext } from 'ava'
import { joinAdapters, scaleRanks, splitGradient } from '../../../../src/compute/models/joined-adapter.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { isStreamed } from '../../../../src/pretrained/streamed-model.ts'
import { requireContinuable } from '../../../../src/run/checkpoint/successor.ts'
import { trainedLanguageModel } from '../../../../src/run/model/trained-language-model.ts'
import type { TrainerMachine } from '../../../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'
import { settingAt } from '../../../../src/run/specification/unset-keys.ts'
import { folderWith } from '../../../support/data-files.ts'
import { relativeError } from '../../../support/relative-error.ts'
import { expertRun, normOfB, siteFiles, siteTrainer } from '../../../support/site-experts.ts'
import { tinyModelFolder } from '../../../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const { signal } = new AbortController()
const files = siteFiles('cat')

async function open(t: ExecutionContext, settings: object = {}, machine: Partial<TrainerMachine> = {}) {
  const run = await expertRun(await tinyModelFolder(t, { layers: 1 }), settings)
  const trainer = await siteTrainer(run, { ...files, ...machine })
  t.teardown(() => trainer.close())
  return trainer
}

const expertOf = async (trainer: Trainer): Promise<Float32Array> => (await trainer.expert!.read('now')).parameters
const train = (trainer: Trainer, until: number): Promise<void> => trainer.run(until, () => {}, signal)

test('two adapters are joined along their ranks, and a gradient is split the same way', t => {
  const tensors = [
    { name: 'q.lora_A.weight', shape: [2, 2] },
    { name: 'q.lora_B.weight', shape: [3, 2] },
  ]
  const shared = Float32Array.of(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
  const expert = shared.map(value => -value)
  const joined = joinAdapters(tensors, shared, expert)
  t.deepEqual([...joined], [1, 2, 3, 4, -1, -2, -3, -4, 5, 6, -5, -6, 7, 8, -7, -8, 9, 10, -9, -10])
  t.like(scaleRanks(tensors, 2), [{ shape: [4, 2] }, { shape: [3, 4] }])
  const [first, sum] = [new Float32Array(10).fill(99), shared.slice()]
  splitGradient(tensors, joined, first, sum)
  t.deepEqual([first, sum], [shared, new Float32Array(10)])
})

test.serial('the state that peers can read is that of a run without experts', async t => {
  const [plain, trainer] = [await open(t, { adapter: { rank: 2 } }), await open(t)]
  t.is(plain.expert, undefined)
  t.deepEqual(trainer.layout, plain.layout)
  t.deepEqual(await trainer.save(), await plain.save())
  // A new expert changes nothing, so the first step of the shared adapter is the same too.
  for (const each of [plain, trainer]) await train(each, 1)
  const [ours, theirs] = [await trainer.save(), await plain.save()]
  t.true(relativeError(ours.optimizer.moment1!.values, theirs.optimizer.moment1!.values) < 1e-4)
})

test.serial('the expert learns at its own rate, and keeps its values when the shared adapter is replaced', async t => {
  const trainer = await open(t, { adapter: { rank: 2, expert: true, expertRate: 0.25 } })
  const { tensors } = trainer.layout
  await train(trainer, 1)
  const [{ parameters }, expert] = [await trainer.save(), await expertOf(trainer)]
  // Adam's first step moves every value by the learning rate.
  const ratio = normOfB({ tensors, values: expert }) / normOfB({ tensors, values: parameters })
  t.true(Math.abs(ratio - 0.25) < 0.01, `${ratio}`)
  await trainer.adopt(new Float32Array(parameters.length), 5)
  t.deepEqual(await expertOf(trainer), expert)
})

test.serial('a summed gradient does not reach the expert, and micro-batches do not change its step', async t => {
  const settings = { optimizer: { kind: 'sgd', learningRate: 0.1 }, gradientClip: 0.01 }
  const text = { data: [folderWith({ 'a.txt': 'the cat sat on the box. '.repeat(400) })], validation: undefined }
  const whole = await open(t, settings, text)
  const divided = await open(t, settings, { ...text, compute: { threads: 1, microBatches: 2 } })
  const before = await expertOf(whole)
  await whole.run(
    1,
    () => {},
    signal,
    async gradient => void gradient.fill(0),
  )
  await train(divided, 1)
  const moves = await Promise.all(
    [whole, divided].map(async each => (await expertOf(each)).map((value, i) => value - before[i]!)),
  )
  t.true(sumOfSquares(moves[0]!) > 0)
  t.true(relativeError(moves[0]!, moves[1]!) < 1e-3)
})

test.serial('scores follow the expert, and each moment keeps the expert that it had', async t => {
  const trainer = await open(t)
  const first = await trainer.expert!.read('now')
  await train(trainer, 2)
  const { parameters } = await trainer.save()
  const saved = await expertOf(trainer)
  await train(trainer, 4)
  const candidate = sharedFloats(parameters.length)
  const score = await trainer.score!(candidate, { captures: true }, signal)
  const scored = await expertOf(trainer)
  await trainer.expert!.write(first)
  t.true((await trainer.evaluate()).loss > score!.loss)
  await train(trainer, 5)
  t.like(await trainer.expert!.read('saved'), { parameters: saved, optimizerAge: 2 })
  t.deepEqual((await trainer.expert!.read('scored')).parameters, scored)
  t.deepEqual(await trainer.expert!.read('first'), first)
})

test.serial('under differential privacy, the expert gets the noise of the shared adapter', async t => {
  const settings = { optimizer: { kind: 'sgd', learningRate: 1, momentum: 0 }, gradientClip: 0 }
  const adapter = { rank: 2, expert: true, expertRate: 1 }
  const trainer = await open(t, { ...settings, adapter }, { privacy: { epsilon: 1, clip: 1 } })
  const { tensors, length } = trainer.layout
  const stream = random('expert')
  const start = Float32Array.from({ length }, () => 0.01 * stream.normal())
  await trainer.expert!.write({ parameters: start, optimizer: {}, optimizerAge: 0 })
  await train(trainer, 1)
  const { noise, clip, rate, examples } = trainer.description.privacy!
  const moved = (await expertOf(trainer)).map((value, i) => value - start[i]!)
  const deviation = Math.sqrt(sumOfSquares(moved) / length)
  t.true(
    Math.abs(deviation / ((noise * clip) / (rate * examples)) - 1) < 0.1,
    `${deviation} in ${tensors.length} tensors`,
  )
})

test.serial(
  'a step that skips the expert is that of a run without experts, and leaves the expert as it is',
  async t => {
    const settings = { optimizer: { kind: 'sgd', learningRate: 0.5, momentum: 0 } }
    const plain = await open(t, { ...settings, adapter: { rank: 2 } })
    const trainer = await open(t, { ...settings, adapter: { rank: 2, expert: true, skipExpertEvery: 3 } })
    await train(trainer, 2)
    const before = await expertOf(trainer)
    await plain.restore(await trainer.save())
    t.true(
      Math.abs((await trainer.evaluate(signal, { withoutExpert: true })).loss - (await plain.evaluate()).loss) < 1e-5,
    )
    t.true((await trainer.evaluate()).loss < (await plain.evaluate()).loss - 1e-3)
    for (const each of [plain, trainer]) await train(each, 3)
    t.true(relativeError((await trainer.save()).parameters, (await plain.save()).parameters) < 1e-5)
    t.deepEqual(await expertOf(trainer), before)
    await train(trainer, 4)
    t.notDeepEqual(await expertOf(trainer), before)
  },
)

test.serial('under differential privacy, a step that skips the expert has all of its noise', async t => {
  const settings = { optimizer: { kind: 'sgd', learningRate: 1, momentum: 0 }, gradientClip: 0 }
  const adapter = { rank: 2, expert: true, skipExpertEvery: 2 }
  const trainer = await open(
    t,
    { ...settings, adapter, schedule: { kind: 'constant', warmup: 0 } },
    { privacy: { epsilon: 1, clip: 1 } },
  )
  await train(trainer, 1)
  const start = (await trainer.save()).parameters.slice()
  const expert = await expertOf(trainer)
  await train(trainer, 2)
  const { noise, clip, rate, examples } = trainer.description.privacy!
  const moved = (await trainer.save()).parameters.map((value, i) => value - start[i]!)
  const ratio = Math.sqrt(sumOfSquares(moved) / moved.length) / ((noise * clip) / (rate * examples))
  t.true(Math.abs(ratio - 1) < 0.15, `${ratio}`)
  t.deepEqual(await expertOf(trainer), expert)
})

for (const [end, settings, expertDelay, steps] of [
  ['its share of the run', { steps: 8 }, 0.25, 2],
  ['two epochs', { steps: 1000, batch: 4 }, 0.25, 6],
  ['no step, without a delay', { steps: 8 }, undefined, 0],
] as const)
  test.serial(`the shared adapter trains alone for ${end}`, async t => {
    const trainer = await open(t, { ...settings, adapter: { rank: 2, expert: true, expertDelay } })
    const first = await expertOf(trainer)
    await train(trainer, steps)
    t.deepEqual(await expertOf(trainer), first)
    // A site that takes the others' model begins with a fresh optimizer, but not with another delay.
    await trainer.adopt((await trainer.save()).parameters.slice(), steps)
    await train(trainer, steps + 1)
    t.notDeepEqual(await expertOf(trainer), first)
  })

test('new runs begin without the expert, and double its rate', t => {
  const defaults = (adapter: object): unknown[] => {
    const given = parseSpecification(JSON.stringify({ base: 'a.gguf', adapter }))
    const run = resolveDefaults(given, { start: {} })
    return ['model.expertDelay', 'model.expertRate', 'model.skipExpertEvery'].map(key => settingAt(run, key))
  }
  t.deepEqual(defaults({ expert: true }), [0.25, 2, 8])
  t.deepEqual(defaults({ expert: true, frozenA: true }), [0.25, undefined, 8])
  t.deepEqual(defaults({ expert: true, skipExpertEvery: 0, expertRate: 1 }), [undefined, 1, 0])
  t.deepEqual(defaults({}), [undefined, undefined, undefined])
  t.notThrows(() => defaults({ expert: false, skipExpertEvery: 3, expertRate: 2 }))
  t.throws(() => defaults({ expert: true, skipExpertEvery: 1 }), { message: /0, or at least 2/ })
})

test.serial('a model that answers at the site has the expert, and one for browsers lacks it', async t => {
  const specification = await expertRun(await tinyModelFolder(t, { layers: 1 }))
  const trainer = await siteTrainer(specification, files)
  t.teardown(() => trainer.close())
  await train(trainer, 1)
  const firstA = async (site?: Trainer): Promise<number[]> => {
    const model = await trainedLanguageModel({ specification, trainer }, site)
    await model.read()
    return isStreamed(model) ? [...model.lora!.values().next().value!.a] : []
  }
  const { length } = trainer.layout.tensors[0]!
  const [shared, expert] = [(await trainer.save()).parameters, await expertOf(trainer)]
  t.deepEqual(await firstA(), [...shared.subarray(0, length)])
  t.deepEqual(await firstA(trainer), [...shared.subarray(0, length), ...expert.subarray(0, length)])
})

test('what cannot have experts is refused by name', t => {
  const parse = (adapter: object, more = {}) => parseSpecification(JSON.stringify({ base: 'a.gguf', adapter, ...more }))
  t.throws(() => parse({ expert: true }, { stages: 2 }), { message: /adapter\.expert.*left out with `stages`/s })
  t.throws(() => parse({ expert: true, virtualTokens: 4 }), { message: /adapter\.expert.*virtualTokens/s })
  t.throws(() => parse({ expertRate: 0.1 }), { message: /adapter\.expertRate.*without `expert`/s })
  t.notRegex(canonicalSpecification(parse({})), /expert/)
})

test('a run can go on with experts, but not with another rank', t => {
  const run = { directory: 'a', specification: parseSpecification('{base: a.gguf, adapter: {}}') }
  t.notThrows(() => requireContinuable(run, [{ key: 'model.expert', from: undefined, to: true }]))
  t.throws(() => requireContinuable(run, [{ key: 'model.rank', from: 8, to: 4 }]), { code: 'RUN_MISMATCH' })
})
