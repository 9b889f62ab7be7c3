import test from 'ava'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import type { Channel, Transport } from '../../src/network/transport.ts'
import type { ExternalStep, ExternalTrainer } from '../../src/peer/external/external-trainer.ts'
import { deriveChannel } from '../support/derive-channel.ts'
import { trainLoops } from '../support/virtual-loops.ts'

/** What site b measures, and how the digits of each show in a message. */
const SECRET = { loss: 1.111_111, gradient: 0.222_222, statistic: 1.333_333, validation: 0.444_444, examples: 555_555 }
const TRACES = {
  loss: /"(loss|value)":1\.1111/,
  gradient: /"value":0\.2222/,
  statistic: /"value":1\.3333/,
  validation: /0\.444444\b/,
  candidate: /"scores?":[^\]]*"loss":0\.444444,"weight"/,
  examples: /"examples":555555/,
}

/** Keeps all messages that a site sends. */
function tapped(transport: Transport, sent: string[]): Transport {
  const note = (message: Uint8Array) => sent.push(new TextDecoder().decode(message))
  const tap = (channel: Channel): Channel =>
    deriveChannel(channel, {
      send(message, signal) {
        note(message)
        return channel.send(message, signal)
      },
    })
  return deriveTransport(transport, {
    open: async (...stream) => tap(await transport.open(...stream)),
    handle: (protocol, handler) => transport.handle(protocol, (channel, signal) => handler(tap(channel), signal)),
    publish(topic, data) {
      note(data)
      return transport.publish(topic, data)
    },
  })
}

const withSecrets = ({ step, readings = [] }: ExternalStep): ExternalStep => ({
  step,
  loss: SECRET.loss,
  readings: readings.map(each =>
    each.measure === 'gradient' || each.measure === 'statistic' ? { ...each, value: SECRET[each.measure] } : each,
  ),
})

async function disclosed({ isPrivate, shareMetrics }: { isPrivate?: boolean; shareMetrics?: boolean }) {
  const [sent, headers] = [[] as string[], [] as string[]]
  const wrap = (loop: ExternalTrainer): ExternalTrainer => ({
    ...loop,
    plan: { ...loop.plan, examples: SECRET.examples },
    connect: peer => peer.note({ isPrivate }),
    evaluate: () => SECRET.validation,
    run: (steps, onStep, signal) => loop.run(steps, step => onStep(withSecrets(step)), signal),
  })
  const kept = {
    read: async () => undefined,
    writeBest: async ({ progress }: { progress?: unknown }) => void headers.push(JSON.stringify(progress)),
  }
  const b = { shareMetrics, wrap, kept, tap: (transport: Transport) => tapped(transport, sent) }
  await trainLoops({ a: { kept }, b }, { 'evaluation.every': 10 })
  const found = Object.entries(TRACES).flatMap(([name, trace]) => (sent.some(each => trace.test(each)) ? name : []))
  return { found, isInBest: headers.some(each => TRACES.validation.test(each)), hasBest: headers.length > 0 }
}

test('an ordinary site sends all that it measures', async t => {
  t.deepEqual(await disclosed({}), { found: Object.keys(TRACES), isInBest: true, hasBest: true })
})

test('a site that withholds its metrics sends no loss, and keeps it out of best/', async t => {
  t.deepEqual(await disclosed({ shareMetrics: false }), {
    found: ['statistic', 'examples'],
    isInBest: false,
    hasBest: true,
  })
})

test('a private site sends nothing that it measures', async t => {
  t.deepEqual(await disclosed({ isPrivate: true }), { found: [], isInBest: false, hasBest: true })
})

test('a private site that shares its metrics sends only its own validation', async t => {
  t.deepEqual((await disclosed({ isPrivate: true, shareMetrics: true })).found, ['validation'])
})
