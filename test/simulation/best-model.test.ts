import test from 'ava'
import type { Batch } from '../../src/compute/engine/engine.ts'
import { hashOfModel } from '../../src/peer/training/report/scorecard.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import { inMemory } from '../../src/run/checkpoint/model-state.ts'
import { isFinalMoreAccurate } from '../../src/run/records/best-scores.ts'
import { overfitting } from '../support/overfitting.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const SITES = { a: {}, b: { step: 0.3 }, c: { step: 0.25 }, d: {} }

/** Also returns each model that each site has written as its best. */
async function train(settings: object, sites: Record<string, VirtualSite> = SITES) {
  const best: Record<string, { hash: string; named: string | undefined; losses: number[] }[]> = {}
  const storeOf = (id: string): CheckpointStore['kept'] => ({
    read: async () => undefined,
    async writeBest({ parameters, progress }) {
      const [hash, losses] = [hashOfModel(await inMemory(parameters)), Object.values(progress!.validation!)]
      best[id] = [...(best[id] ?? []), { hash, named: progress?.scored?.model, losses }]
    },
  })
  const run = await trainSites(
    Object.fromEntries(
      Object.entries(sites).map(([id, site]) => [id, site.isVolunteer ? site : { ...site, kept: storeOf(id) }]),
    ),
    {
      steps: 60,
      optimizer: { kind: 'adamw', learningRate: 0.003 },
      evaluation: { every: 10, batches: 2 },
      ...settings,
    },
  )
  return { ...run, best }
}

for (const [isSent, averaging] of [
  [true, { algorithm: 'pairwise', every: 4 }],
  [true, { algorithm: 'all-reduce' }],
  [false, { algorithm: 'sparse' }],
  [false, { algorithm: 'all-reduce', secure: true }],
] as const) {
  test.serial(`all sites score and keep the same parameters: ${JSON.stringify(averaging)}`, async t => {
    const { best, result, all, warnings } = await train({ averaging })
    t.false(warnings('a').includes('overfitting'))
    t.true(best.a!.length >= 4)
    t.deepEqual([best.b, best.c, best.d], Array(3).fill(best.a))
    // These sites share their validation data, so only equal parameters give equal losses.
    for (const { hash, named, losses } of best.a!.slice(1))
      t.deepEqual([named, losses], [hash, Array(4).fill(losses[0])])
    t.is(best.a!.at(-1)!.hash, result('a').model)
    t.is(
      all('a', 'transfer').some(({ protocol }) => protocol === 'candidate'),
      isSent,
    )
  })
}

test.serial('a run fails if best/ cannot be written, unless a later write makes up for that', async t => {
  const run = (failures: number) => {
    const writeBest = async (): Promise<void> => {
      if (failures-- > 0) throw new Error('no space')
    }
    const settings = {
      steps: 30,
      optimizer: { kind: 'adamw', learningRate: 0.003 },
      evaluation: { every: 10, batches: 2 },
    }
    return trainSites({ a: { kept: { read: async () => undefined, writeBest } } }, settings)
  }
  await t.throwsAsync(run(Infinity), { code: 'STORAGE_FAILED', message: /best\/ lacks it: no space/ })
  t.true((await run(2)).warnings('a').includes('checkpoint-failed'))
})

test.serial('scoring leaves training as it is', async t => {
  const settings = { averaging: { algorithm: 'all-reduce' }, steps: 30 }
  const never = await train({ ...settings, evaluation: { every: 1e6, batches: 2 } })
  t.is((await train(settings)).result('b').model, never.result('b').model)
})

test.serial('another site proposes when the first has died', async t => {
  const { best } = await train({}, { ...SITES, a: { dies: 6 } })
  t.true(best.b!.filter(({ losses }) => losses.length === 3).length > 1)
  t.deepEqual(best.b, best.c)
})

test.serial(
  'a model that is too large to send competes only at the start and the end, and the sites say so',
  async t => {
    const { best, result, all } = await train({
      model: { kind: 'mlp', hidden: [300, 300] },
      averaging: { algorithm: 'pairwise', every: 10 },
      steps: 12,
    })
    for (const id of Object.keys(SITES)) {
      t.deepEqual(
        best[id]!.map(({ hash }) => hash),
        [best.a![0]!.hash, result(id).model],
      )
      t.regex(all(id, 'state').find(({ state }) => state === 'stopping')!.detail!, /no best model was kept before/)
    }
  },
)

for (const averaging of [
  { algorithm: 'pairwise', every: 4 },
  { algorithm: 'all-reduce', secure: true },
]) {
  test.serial(`sites that overfit all deliver the same best model: ${JSON.stringify(averaging)}`, async t => {
    const { best, all, result, warnings } = await train({ ...overfitting(3), averaging })
    for (const id of 'abcd') {
      t.deepEqual(warnings(id), [])
      t.is(result(id).remedy, null)
      t.is(all(id, 'report')[0]!.bestModel, best.a!.at(-1)!.hash)
      t.not(best[id]!.at(-1)!.hash, result(id).model)
      t.true(all(id, 'state').find(({ state }) => state === 'stopping')!.best!.isUsed)
    }
  })
}

for (const averaging of [
  { algorithm: 'pairwise', every: 4 },
  { algorithm: 'sparse' },
  { algorithm: 'all-reduce', secure: true },
]) {
  test.serial(
    `sites that ruin the model all deliver the starting one, unless it is less accurate: ${JSON.stringify(averaging)}`,
    async t => {
      const { best, all } = await train({ averaging, steps: 12, optimizer: { kind: 'adamw', learningRate: 30 } })
      for (const id of 'abcd') {
        t.deepEqual(best[id], [best.a![0]])
        const { bestModel, sites } = all(id, 'report')[0]!
        t.is(bestModel, isFinalMoreAccurate(sites) ? undefined : best.a![0]!.hash)
      }
    },
  )
}

test.serial('all deliver the final model if one site joined after the best was scored', async t => {
  const { all } = await train(overfitting(3), { a: {}, b: {}, c: { joins: 14, partition: 0 } })
  t.like(all('a', 'state').find(({ state }) => state === 'stopping')!.best, { isUsed: false })
  for (const id of 'abc') t.is(all(id, 'report')[0]!.bestModel, undefined)
})

/** From its 25th step on, the peer trains on one letter, and so forgets all others. */
const narrowsLate: VirtualSite['ports'] = () => ({
  graph(graph) {
    let steps = 0
    const narrowed = (batch: Batch): Batch =>
      Object.fromEntries(Object.entries(batch).map(([name, values]) => [name, values.slice().fill(120)]))
    return {
      ...graph,
      lossAndGradients: (batch, init) => graph.lossAndGradients(++steps < 25 ? batch : narrowed(batch), init),
    }
  },
})

for (const [name, late] of [
  ['a volunteer', { isVolunteer: true }],
  ['another peer', {}],
] as const)
  test.serial(`a peer that has finished keeps its model from the late work of ${name}`, async t => {
    const settings = {
      ...overfitting(2),
      sites: undefined,
      steps: 60,
      optimizer: { kind: 'adamw', learningRate: 0.01 },
      averaging: { algorithm: 'pairwise', every: 4 },
      evaluation: { every: 1e6, batches: 2 },
    }
    const { all } = await train(settings, { a: {}, b: { ...late, step: 0.6, ports: narrowsLate } })
    const { bestModel, sites } = all('a', 'report')[0]!
    t.truthy(bestModel)
    t.like(sites[0]!.best, { model: bestModel, step: 60 })
  })
