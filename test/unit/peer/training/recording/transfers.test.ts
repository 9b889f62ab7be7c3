import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import type { Role } from '../../../../../src/core/mesh/protocols.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { request } from '../../../../../src/network/request.ts'
import { type Channel, receiveChunks } from '../../../../../src/network/transport.ts'
import { withTransferEvents } from '../../../../../src/peer/training/recording/transfers.ts'
import { allDeclarations } from '../../../../support/declarations.ts'

const never = new AbortController().signal

/** The events at peer a, after it has sent bytes on one stream with b. */
async function audited(id: string, role: Role, send: (channel: Channel) => Promise<void>): Promise<TelemetryEvent[]> {
  const events: TelemetryEvent[] = []
  const network = memoryNetwork()
  const [a, b] = [
    withTransferEvents(network.transport('a'), { record: event => events.push(event) }),
    network.transport('b'),
  ]
  await Promise.all([a.start(), b.start()])
  await a.dial(b.addresses()[0]!, never)
  const drain = (channel: Channel) => receiveChunks(channel, 2 ** 20, () => {}, never)
  await a.handle(id, send)
  await b.handle(id, drain)
  const stream = role === 'initiator' ? request(a.open('b', id, never), send) : request(b.open('a', id, never), drain)
  await stream.catch(() => {}) // the reader wants more than comes
  await Promise.all([a.stop(), b.stop()])
  return events
}

const values = (channel: Channel) => channel.sendBulk([new Uint8Array(1000)], never)
const { protocols } = await allDeclarations()
const idOf = (name: string): string => protocols.find(each => each.name === name)!.id

for (const [protocol, role, content] of [
  ['state', 'responder', 'parameters'],
  ['adopted', 'responder', 'parameters'],
  ['candidate', 'initiator', 'parameters'],
  ['optimizer', 'responder', 'optimizer'],
  ['model', 'responder', 'base'],
  ['copy', 'responder', 'expert'],
  ['witness', 'responder', 'samples'],
] as const)
  test(`the sender records a transfer on the ${protocol} protocol once, also if it breaks off`, async t => {
    const breaking = (channel: Channel) => values(channel).then(() => Promise.reject(new Error('broken')))
    for (const send of [values, breaking])
      t.like(await audited(idOf(protocol), role, send), [{ partner: 'b', protocol, content, bytes: 1000 }, undefined])
    t.deepEqual(await audited(idOf(protocol), role === 'initiator' ? 'responder' : 'initiator', values), [])
  })

test('a refusal, a declined offer and an undeclared protocol are no transfers', async t => {
  const message = (bytes: number) => (channel: Channel) => channel.send(new Uint8Array(bytes), never)
  t.deepEqual(await audited(idOf('state'), 'responder', message(40)), [])
  t.deepEqual(await audited(idOf('state'), 'responder', message(268)), [], 'a manifest alone')
  t.deepEqual(await audited(idOf('candidate'), 'initiator', message(200)), [])
  t.deepEqual(await audited('/own/state/1.0.0', 'responder', values), [])
})
