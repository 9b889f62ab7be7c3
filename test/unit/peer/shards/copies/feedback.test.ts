import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../../src/core/model/shard-layout.ts'
import { abortable } from '../../../../../src/core/time/deadline.ts'
import { VirtualTime } from '../../../../../src/core/time/virtual-time.ts'
import { sharedFloats } from '../../../../../src/core/vectors/parameters.ts'
import { createLinks } from '../../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../../../../src/network/transport.ts'
import { ExpertSubjects } from '../../../../../src/peer/shards/copies/expert-subject.ts'
import { FEEDBACK_PROTOCOL, feedbackMessages } from '../../../../../src/peer/shards/copies/feedback-protocol.ts'
import { FeedbackSender } from '../../../../../src/peer/shards/copies/feedback-sender.ts'
import { FeedbackWeights, serveFeedback } from '../../../../../src/peer/shards/copies/serve-feedback.ts'

const EXPERTS = ['expert-0', 'expert-1']
const EVERY = 10
const STEP_MS = 100
const layout = layoutModel(
  ['trunk', ...EXPERTS].map(part => ({ name: `${part}.w`, shape: [300], part })),
  1,
)
const gradient = Float32Array.from({ length: 300 }, (_, i) => (i % 3 === 0 ? -2 : 2))

interface Scene {
  steps: number
  /** What the sender takes for the hosts of each expert. The peer `silent` never answers, and `deaf` lacks the protocol. @default `a` for expert-0 */
  hosts?: Readonly<Record<string, readonly string[]>>
  /** The sender's run. @default the hosts' */
  run?: string
  isTraining?: boolean
  isRecent?: boolean
  /** Further peers that offer feedback to `a` again and again, and never send it. */
  stalling?: readonly string[]
  /** The hosts' last step. */
  last?: number
}

/** One sender, and the hosts `a` and `b`, which train expert-0. */
async function play({
  steps,
  hosts = { 'expert-0': ['a'] },
  run = 'run',
  isTraining = true,
  isRecent = true,
  stalling = [],
  last,
}: Scene) {
  const clock = new VirtualTime()
  const stream = random('feedback')
  const links = createLinks(
    { kind: 'uniform', latency: 5 },
    ['sender', 'a', 'b', 'silent', 'deaf', ...stalling],
    stream.fork('links'),
  )
  const network = simulatedNetwork({ time: clock, random: stream.fork('network'), links })
  const [over, stopped] = [new AbortController(), new AbortController()]
  const applied: { host: string; expert: string; values: Float32Array; weight: number }[] = []
  const taken: string[] = []
  const events: TelemetryEvent[] = []
  let step = 0
  const main = async () => {
    const transport = network.transport('sender')
    await transport.start()
    const addresses = new Map<string, string[]>()
    const open = async (id: string) => {
      const other = network.transport(id)
      await other.start()
      await transport.learn(id, other.addresses())
      addresses.set(id, other.addresses())
      return other
    }
    await (await open('silent')).handle(FEEDBACK_PROTOCOL.id, (_, signal) => abortable(new Promise(() => {}), signal))
    await open('deaf')
    for (const host of ['a', 'b']) {
      const applyFeedback = async (expert: string, values: Float32Array, weight: number) => {
        applied.push({ host, expert, values: values.slice(), weight })
      }
      const parameters = { allocate: sharedFloats, applyFeedback }
      const knows = { step: () => step, trained: () => ['expert-0'], isTraining: () => isTraining }
      await serveFeedback(
        { transport: await open(host), parameters, clock, run: 'run', layout, ...knows },
        EVERY,
        over.signal,
      )
    }
    const takeFeedback = async (expert: string, into: Float32Array) => {
      taken.push(expert)
      into.set(gradient)
    }
    const sender = new FeedbackSender(
      {
        ...{ transport, clock, run, layout, random: stream },
        parameters: { allocate: sharedFloats, takeFeedback },
        telemetry: { record: event => events.push(event) },
        isRecent: () => isRecent,
        training: expert => stream.shuffle([...(hosts[expert] ?? [])]),
      },
      EVERY,
      stopped.signal,
    )
    const stallers = await Promise.all(stalling.map(open))
    const { subject } = new ExpertSubjects({ run, layout }).named('expert-0')
    for (const staller of stallers) await staller.learn('a', addresses.get('a')!)
    const stall = async (staller: Transport) => {
      const channel = await staller.open('a', FEEDBACK_PROTOCOL.id, stopped.signal)
      await feedbackMessages.send(channel, { type: 'feedback', ...subject }, stopped.signal)
    }
    sender.follow(EXPERTS, step)
    while (step < steps) {
      sender.onStep(++step)
      if (step % (EVERY / 2) === 0) await Promise.all(stallers.map(stall))
      await clock.sleep(STEP_MS)
      if (step === last) over.abort()
    }
    stopped.abort()
  }
  await clock.run(main())
  return { applied, taken, outcomes: events.flatMap(event => (event.type === 'feedback' ? [event.outcome] : [])) }
}

test('one of the hosts gets the gradients of a copy once a period, and another one after 16', async t => {
  const { applied, taken, outcomes } = await play({ steps: 20 * EVERY, hosts: { 'expert-0': ['a', 'b'] } })
  t.deepEqual(outcomes, Array(20).fill('ok'))
  for (const message of applied) t.like(message, { expert: 'expert-0', values: gradient })
  t.regex(applied.map(({ host }) => host).join(''), /^(a{15}b{5}|b{15}a{5})$/)
  t.is(taken.filter(expert => expert === 'expert-1').length, 19, 'those of an expert without a host are dropped')
})

for (const [what, scene, outcome] of [
  ['of another run', { run: 'other' }, 'mismatch'],
  ['of a peer that does not train', { isTraining: false }, 'mismatch'],
  ['for an expert that it does not train', { hosts: { 'expert-1': ['a'] } }, 'cancelled'],
  ['after its last step', { last: 1 }, 'cancelled'],
] as const) {
  test(`a host refuses feedback ${what}`, async t => {
    const { applied, outcomes } = await play({ steps: 2 * EVERY - 1, ...scene })
    t.deepEqual({ applied, outcomes }, { applied: [], outcomes: [outcome] })
  })
}

test('a host that takes no feedback is left at once', async t => {
  const { applied } = await play({ steps: 32 * EVERY, hosts: { 'expert-0': ['a', 'deaf'] } })
  t.true(applied.length >= 29, `${applied.length} of 32`)
})

test('a silent host does not hold up the feedback for other experts for long', async t => {
  const { applied } = await play({ steps: 1000 * EVERY, hosts: { 'expert-0': ['a'], 'expert-1': ['silent'] } })
  t.true(applied.length > 800, `${applied.length} of 1000`)
})

test('a sender that stalls again and again holds up no other', async t => {
  const { outcomes } = await play({ steps: 20 * EVERY, stalling: ['slow'] })
  t.deepEqual(outcomes, Array(20).fill('ok'))
})

test('a host has room for 16 messages', async t => {
  const { outcomes } = await play({ steps: 3 * EVERY, stalling: [...'stuvwxyz'] })
  t.is(outcomes.at(-1), 'busy')
})

test('the gradients of an old copy are dropped', async t => {
  const { applied, taken } = await play({ steps: EVERY, isRecent: false })
  t.deepEqual({ applied, taken }, { applied: [], taken: ['expert-0'] })
})

/** The sum of all weights in 100 periods, after two in which the host gets to know its senders. */
function moved(every: number, senders: number, period = every): number {
  const weights = new FeedbackWeights(every)
  let sum = 0
  for (let step = period; step <= 102 * every; step += period) {
    for (let i = 0; i < senders; i++) sum += Number(step > 2 * every) * (weights.admit(`sender-${i}`, step) ?? 0)
  }
  return sum
}

test('neither more messages nor more senders move an expert much further', t => {
  t.true(Math.abs(moved(20, 1, 1) / moved(20, 1) - 1) < 1e-9)
  t.true(moved(20, 3) > moved(20, 1) && moved(20, 300) < 2 * moved(20, 1))
})

test('a rare message counts for no more than 25 steps', t => {
  t.is(moved(200, 3), moved(25, 3))
})

test('senders that have left no longer dilute the others', t => {
  const weights = new FeedbackWeights(EVERY)
  const alone = weights.admit('stays', 0)!
  weights.admit('leaves', 0)
  t.true(weights.admit('stays', EVERY)! < alone)
  t.is(weights.admit('stays', 3 * EVERY), alone)
})
