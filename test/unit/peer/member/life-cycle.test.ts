import test from 'ava'
import { LifeCycle, type Phase } from '../../../../src/peer/member/life-cycle.ts'
import { combineServices } from '../../../../src/peer/member/services.ts'

function lived(phases: string) {
  const [events, heartbeats]: [string[], string[]] = [[], []]
  const life = new LifeCycle({ record: event => event.type === 'state' && events.push(event.state) })
  life.watch(() => life.heartbeat && life.heartbeat !== heartbeats.at(-1) && heartbeats.push(life.heartbeat))
  for (const phase of phases.split(' ')) life.enter(phase as Phase)
  return { life, events, heartbeats }
}

const TRAINING = 'joining joined waiting training'

test('events and heartbeats follow from the phases', t => {
  const { events, heartbeats } = lived(
    `${TRAINING} paused resuming joined training finished lingering stopping leaving stopped`,
  )
  t.is(events.join(' '), 'connecting training paused training lingering stopping stopped')
  t.is(heartbeats.join(' '), 'joining training paused joining training lingering')
})

test('a site that has made its last step counts as training until it announces its end, once', t => {
  const { life, events } = lived(`${TRAINING} finished`)
  t.like(life, { heartbeat: 'training', hasFinished: true })
  life.announceFinished()
  life.announceFinished()
  t.deepEqual(events.slice(-2), ['training', 'lingering'])
})

test('a transition that the table lacks throws, and changes nothing', t => {
  const { life } = lived(`${TRAINING} finished lingering replacing-final`)
  t.throws(() => life.enter('training'), { message: 'A site cannot go from replacing-final to training' })
  t.like(life, { phase: 'replacing-final', hasModel: false })
})

test('a stopping site hands over only a model that was current', t => {
  const before = ['joining', TRAINING, `${TRAINING} replacing`, `${TRAINING} paused`]
  t.deepEqual(
    before.filter(phases => lived(`${phases} stopping`).life.isReady),
    [TRAINING],
  )
})

test('services start one after the other, and stop in the opposite order', async t => {
  const calls: string[] = []
  const service = (name: string) => ({
    start: async () => void calls.push(name === 'a' ? await Promise.resolve(name) : name),
    stop: () => void calls.push(name),
  })
  const services = combineServices([service('a'), {}, service('b')])
  await services.start({ signal: new AbortController().signal, hasRestarted: false, hasRolledBack: false })
  await services.stop(false)
  t.is(calls.join(''), 'abba')
})
