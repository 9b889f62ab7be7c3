import test from 'ava'
import type { TrainingGraph } from '../../../../src/compute/engine/engine.ts'
import { SharingGraph } from '../../../../src/compute/replica/sharing-graph.ts'

/** Compiles graphs whose loss is their number of threads, and notes what happens to them. */
const compiler =
  (events: string[]) =>
  async (threads: number): Promise<TrainingGraph> => {
    events.push(`compile ${threads}`)
    return {
      backend: 'cpu',
      threads,
      activationBytes: 0,
      lossAndGradients: async () => threads,
      evaluate: async () => ({ loss: threads, metrics: {} }),
      orthogonalize: async () => void events.push(`orthogonalize ${threads}`),
      release: async () => void events.push(`release ${threads}`),
    }
  }

test('a graph is compiled anew when its share of the cores changes, and only then', async t => {
  const events: string[] = []
  const compile = compiler(events)
  let now = 0
  let cores = 4
  const graph = await SharingGraph.compile({ clock: { now: () => now }, share: async () => cores, compile })
  const stepAt = async (time: number, share: number) => {
    now = time
    cores = share
    return await graph.lossAndGradients({})
  }
  t.is(await stepAt(1, 2), 4) // it does not look at every step
  t.is(await stepAt(10_000, 4), 4)
  t.is(await stepAt(20_000, 2), 2)
  t.is(graph.threads, 2)
  t.is(await stepAt(30_000, 4), 4)
  await graph.release()
  t.deepEqual(events, ['compile 4', 'release 4', 'compile 2', 'release 2', 'compile 4', 'release 4'])
})

test('calls that come while the graph is replaced get the new one', async t => {
  const events: string[] = []
  let now = 0
  const share = async () => (now === 0 ? 1 : 2)
  const graph = await SharingGraph.compile({ clock: { now: () => now }, share, compile: compiler(events) })
  now = 10_000
  const [, { loss }] = await Promise.all([
    graph.lossAndGradients({}),
    graph.evaluate({}),
    graph.orthogonalize(new Float32Array(0)),
    graph.release(),
  ])
  t.is(loss, 2)
  t.deepEqual(events, ['compile 1', 'release 1', 'compile 2', 'orthogonalize 2', 'release 2'])
})
