import test, { type ExecutionContext } from 'ava'
import { random } from '../../src/core/math/random.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import type { Disguise } from '../../src/experiment/attacks/disguise.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import { inMemory } from '../../src/run/checkpoint/model-state.ts'
import { fineTune } from '../support/staged-sites.ts'

type Kept = NonNullable<CheckpointStore['kept']>
type Best = Parameters<Kept['writeBest']>[0] & { parameters: Float32Array }

const HOSTS = ['a0', 'a1', 'b0', 'b1']

function noise(length: number): Float32Array<SharedArrayBuffer> {
  const [values, draws] = [sharedFloats(length), random('noise')]
  for (let i = 0; i < length; i++) values[i] = draws.normal()
  return values
}

interface Faults {
  /** The step after which noise ruins the second stage. @default none does */
  ruinedAt?: number
  /** The hosts that lose their candidates, as if they had come after those. */
  late?: readonly string[]
  /** The hosts that store noise for each candidate, so that its score in training misleads. */
  misled?: readonly string[]
}

/** Two sites train in two stages. */
async function train(t: ExecutionContext, { ruinedAt, late = [], misled = [] }: Faults) {
  const best = new Map<string, Best>()
  const keptBy = (id: string): Kept => ({
    async writeBest(state) {
      const isCandidate = !state.progress?.result
      const values = isCandidate && misled.includes(id) ? noise(state.parameters.length) : state.parameters
      if (!isCandidate || !late.includes(id)) best.set(id, { ...state, parameters: (await inMemory(values)).slice() })
    },
    read: async which => (which === 'best' ? best.get(id) : undefined),
  })
  const disguise: Disguise = {
    transport: transport => transport,
    graph: graph => graph,
    trainer(trainer) {
      const run = trainer.run.bind(trainer)
      trainer.run = (until, onStep, ...rest) =>
        run(
          until,
          report => {
            if (trainer.stage?.index && report.step === ruinedAt) void trainer.apply(0, noise(trainer.layout.length), 1)
            onStep(report)
          },
          ...rest,
        )
      return trainer
    },
  }
  const settings = { stages: 2, steps: 16, evaluation: { every: 4, batches: 1 } }
  const run = await fineTune(t, { R: 1, sites: 2, settings, peer: id => ({ kept: keptBy(id), disguise }) })
  return { ...run, best, delivered: run.all('report').map(({ bestModel }) => bestModel) }
}

const bytesOf = (values: Float32Array): string => Buffer.from(values.slice().buffer).toString('base64')

test.serial('all hosts deliver a model from before it was ruined, and one that lacks its stage fetches it', async t => {
  const { all, held, best, delivered } = await train(t, { ruinedAt: 12, late: ['a1'] })
  t.truthy(delivered[0])
  t.deepEqual(delivered, Array(4).fill(delivered[0]))
  for (const id of HOSTS) {
    const { parameters, progress } = best.get(id)!
    t.is(progress?.scored?.model, delivered[0], id)
    t.true(bytesOf(parameters) === bytesOf(best.get(`b${id[1]}`)!.parameters), id)
    t.true(bytesOf(parameters) !== bytesOf(held[id]!), `${id} has the final model in its last checkpoint`)
  }
  for (const { best, before } of all('report')[0]!.sites) t.true(best!.loss! < 0.8 * before!.loss!)
})

test.serial('a candidate is not delivered if its very values are no better than the final ones', async t => {
  const { delivered } = await train(t, { ruinedAt: 12, misled: HOSTS })
  t.deepEqual(delivered, Array(4).fill(undefined))
})

test.serial('without a holder of a stage of the best model, the sites fail', async t => {
  await t.throwsAsync(
    train(t, { ruinedAt: 12, late: ['a1', 'b1'] }).then(() => {}),
    {
      code: 'STATE_UNAVAILABLE',
      message: /clearly worse than the best one.*no host that is left has its stage-1/,
    },
  )
})

test.serial('after a healthy run, each host has its final stage as the best one', async t => {
  const { all, held, best, delivered } = await train(t, {})
  t.deepEqual(delivered, Array(4).fill(undefined))
  for (const [id, values] of Object.entries(held)) t.true(bytesOf(best.get(id)!.parameters) === bytesOf(values), id)
  t.deepEqual(all('warning'), [])
})
