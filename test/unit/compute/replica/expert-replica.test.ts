import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer, TrainerState } from '../../../../src/compute/trainer/trainer.ts'
import { rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { mixedTextFile, withExperts } from '../../../support/mixed-text.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const config = tinyTrainerConfig(mixedTextFile(processFolder()), {
  optimizer: { kind: 'muon', learningRate: 0.01 } as never,
})

async function open(t: { teardown(task: () => Promise<void>): void }, hosted: readonly number[]): Promise<Trainer> {
  const trainer = await buildTrainer(await withExperts(config, hosted))
  t.teardown(() => trainer.close())
  return trainer
}

const copyOf = (state: TrainerState): TrainerState => structuredClone(state)

const shardOf = ({ layout }: Trainer, values: Float32Array, name: string) => {
  const { offset, length } = layout.shards.find(shard => shard.name === name)!
  return values.slice(offset, offset + length)
}

test('with one expert, a step costs the memory and the state of the model without experts', async t => {
  const dense = await buildTrainer(config)
  t.teardown(() => dense.close())
  const one = await open(t, [1])
  t.is(one.layout.length, dense.layout.length)
  const sizes = ({ optimizer }: TrainerState) => Object.values(optimizer).map(({ values }) => values.length)
  t.deepEqual(sizes(await one.save()), sizes(await dense.save()))
})

test('experts begin alike and part: each learns from its own batches alone', async t => {
  const trainer = await open(t, [0, 1])
  const expert = async (name: string) => shardOf(trainer, (await trainer.save()).parameters, name)
  const first = await expert('expert-0')
  t.deepEqual(await expert('expert-1'), first)
  const seen = new Set<string>()
  for (let step = 1; step <= 12; step++) {
    const before = [await expert('expert-0'), await expert('expert-1')]
    await trainer.run(step, () => {}, new AbortController().signal)
    const after = [await expert('expert-0'), await expert('expert-1')]
    const moved = [0, 1].filter(index => after[index]!.some((value, i) => value !== before[index]![i]))
    t.is(moved.length, 1, `step ${step} changed ${moved.length} experts`)
    seen.add(`${moved}`)
  }
  t.is(seen.size, 2)
})

test('snapshots, deltas, and what is saved and restored reach every expert, loaded or not', async t => {
  const trainer = await open(t, [0, 1])
  await trainer.run(8, () => {}, new AbortController().signal)
  const saved = copyOf(await trainer.save())
  const whole = trainer.allocate(trainer.layout.length)
  await trainer.snapshot(0, whole)
  t.deepEqual([...whole], [...saved.parameters])
  const delta = trainer.allocate(trainer.layout.length).fill(1)
  await trainer.apply(0, delta, 0.5)
  await trainer.snapshot(0, whole)
  t.true(whole.every((value, i) => Math.abs(value - saved.parameters[i]! - 0.5) < 1e-6))

  const other = await open(t, [0, 1])
  await other.restore(saved)
  await trainer.restore(saved)
  const losses: number[][] = [[], []]
  for (const [i, each] of [trainer, other].entries())
    await each.run(14, ({ loss }) => losses[i]!.push(loss), new AbortController().signal)
  t.deepEqual(losses[0], losses[1])
  t.deepEqual((await trainer.evaluate()).loss, (await other.evaluate()).loss)
})

test('a trunk that is ahead moves at the rate of its own step, and a frozen one keeps every bit', async t => {
  const decaying = { ...config, steps: 100, schedule: { kind: 'linear', warmup: 0 } as never }
  const moves = []
  for (const lead of [0, 50, Infinity]) {
    const trainer = await buildTrainer(await withExperts(decaying, [1]))
    t.teardown(() => trainer.close())
    const before = (await trainer.save()).parameters.slice()
    trainer.leadSchedule(0, 100, 1, lead)
    await trainer.run(1, () => {}, new AbortController().signal)
    const change = (await trainer.save()).parameters.map((value, i) => value - before[i]!)
    const { offset } = trainer.layout.shards.at(-1)!
    moves.push({ trunk: rootMeanSquare(change.subarray(0, offset)), expert: rootMeanSquare(change.subarray(offset)) })
  }
  const [usual, ahead, frozen] = moves
  t.true(Math.abs(ahead!.trunk / usual!.trunk - 0.5) < 0.06, `${ahead!.trunk / usual!.trunk}`)
  t.deepEqual(frozen, { trunk: 0, expert: usual!.expert })
})
