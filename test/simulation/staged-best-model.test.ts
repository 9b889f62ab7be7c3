import test, { type ExecutionContext } from 'ava'
import type { Disguise } from '../../src/experiment/attacks/disguise.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import { inMemory } from '../../src/run/checkpoint/model-state.ts'
import { fineTune } from '../support/staged-sites.ts'

type Kept = NonNullable<CheckpointStore['kept']>
type Best = Parameters<Kept['writeBest']>[0] & { parameters: Float32Array }

/**
 * Two sites train in two stages, and each step adds `slope` to their validation loss.
 * @param late the hosts that lose their starting shard, as if they had come after the start
 */
async function train(t: ExecutionContext, slope: number, late: readonly string[] = []) {
  const [first, best] = [new Map<string, Best>(), new Map<string, Best>()]
  const keptBy = (id: string): Kept => ({
    async writeBest(state) {
      const copy = { ...state, parameters: (await inMemory(state.parameters)).slice() }
      if (first.has(id) || !late.includes(id)) best.set(id, copy)
      if (!first.has(id)) first.set(id, copy)
    },
    read: async which => (which === 'best' ? best.get(id) : undefined),
  })
  const disguise: Disguise = {
    transport: transport => transport,
    graph: graph => graph,
    trainer(trainer) {
      const evaluate = trainer.evaluate!.bind(trainer)
      return Object.assign(trainer, {
        async evaluate(...call: Parameters<typeof evaluate>) {
          const evaluation = await evaluate(...call)
          return { ...evaluation, loss: 3 + slope * evaluation.step, metrics: {} }
        },
      })
    },
  }
  const settings = { stages: 2, steps: 10 }
  const run = await fineTune(t, { R: 1, sites: 2, settings, peer: id => ({ kept: keptBy(id), disguise }) })
  return { ...run, first, best, delivered: run.all('report').map(({ bestModel }) => bestModel) }
}

const bytesOf = (values: Float32Array): string => Buffer.from(values.slice().buffer).toString('base64')

test.serial('all hosts deliver the starting model, and one that lacks its stage fetches it', async t => {
  const { all, first, best, delivered } = await train(t, 0.2, ['b1'])
  t.truthy(delivered[0])
  t.deepEqual(delivered, Array(4).fill(delivered[0]))
  for (const id of ['a0', 'a1', 'b0', 'b1']) {
    t.like(best.get(id)?.progress?.scored, { model: delivered[0], isStart: true }, id)
    t.true(bytesOf(best.get(id)!.parameters) === bytesOf(first.get(`a${id[1]}`)!.parameters), id)
  }
  t.deepEqual(all('warning'), [])
})

test.serial('without a holder of a starting stage, the sites deliver the final model and warn', async t => {
  const { all, delivered } = await train(t, 0.2, ['a1', 'b1'])
  t.deepEqual(delivered, Array(4).fill(undefined))
  t.deepEqual(
    all('warning')
      .map(({ by, reason }) => `${by} ${reason}`)
      .sort(),
    ['a0 model-worse', 'b0 model-worse'],
  )
})

test.serial('after a healthy run, each host has its final stage as the best one', async t => {
  const { all, held, best, delivered } = await train(t, -0.2)
  t.deepEqual(delivered, Array(4).fill(undefined))
  for (const [id, values] of Object.entries(held)) t.true(bytesOf(best.get(id)!.parameters) === bytesOf(values), id)
  t.deepEqual(all('warning'), [])
})
