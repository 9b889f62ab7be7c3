import test from 'ava'
import { consensusDistance } from '../../src/core/vectors/vector.ts'
import { emptySwarm, observe } from '../../src/dashboard/timeline/swarm-record.ts'
import { thresholdsFor } from '../../src/dashboard/view/alerts.ts'
import { swarmState } from '../../src/dashboard/view/swarm-state.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'
import { trainVirtualSwarm, type VirtualSwarm } from '../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const STEPS = 80
const specification = tinySpecification(text, {
  steps: STEPS,
  data: { paths: [text], partitions: 4 },
  averaging: { every: 5 },
  heartbeat: { interval: 1, timeout: 10 },
})

/** On links of the internet, with one machine that is five times slower. */
const train = () =>
  trainVirtualSwarm({
    specification,
    peers: { a: {}, b: {}, c: {}, d: {} },
    links: { kind: 'wan', latency: [10, 50] },
    speeds: { d: 0.2 },
    seed: 'a',
  })

test('whole peers with real gradients run in virtual time, and do the same to the bit twice', async t => {
  const first = await train()
  const second = await train()
  t.is(second.trace, first.trace)
  t.deepEqual(second.parameters, first.parameters)
  t.is(second.seconds, first.seconds)
  for (const id of ['a', 'b', 'c', 'd']) {
    const steps = first.all(id, 'step')
    t.is(steps.length, STEPS)
    t.true(steps.at(-1)!.loss < steps[0]!.loss - 0.5)
    const ok = first.all(id, 'exchange').filter(({ outcome }) => outcome === 'ok')
    t.true(ok.length > 5, `${id}: ${ok.length} exchanges`)
  }
  const mean = (id: string) => first.all(id, 'step').reduce((sum, { stepMs }) => sum + stepMs, 0) / STEPS
  t.true(mean('a') > 90 && mean('a') < 170, `${mean('a')} ms a step`)
  t.true(mean('d') / mean('a') > 3.5, `${mean('d')} and ${mean('a')} ms a step`)
  t.true(first.seconds < 100, `${first.seconds} virtual seconds`)
  t.is(consensusDistance(first.parameters), 0)
  t.deepEqual(alertsOf(first), []) // nothing is wrong with it at any moment
})

/** Every alert that the dashboard would have shown. */
function alertsOf({ recorded }: VirtualSwarm): string[] {
  const seen = emptySwarm()
  const context = {
    nameOf: (id: string) => id,
    // A process records its memory every five seconds. These peers record nothing while they wait for the slow one.
    timeoutMs: 60_000,
    totalSteps: specification.steps,
    thresholds: thresholdsFor(specification),
  }
  const messages = recorded.flatMap(event => {
    observe(seen, event)
    return swarmState(seen, event.time, context).alerts.map(({ id, message }) => `${id}: ${message}`)
  })
  return [...new Set(messages)]
}
