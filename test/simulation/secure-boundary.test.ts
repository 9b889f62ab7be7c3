import test from 'ava'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { rawBytes } from '../../src/core/bytes/raw-bytes.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../src/network/memory.ts'
import type { Transport } from '../../src/network/transport.ts'
import { confined } from '../../src/peer/connection/boundary.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { allDeclarations } from '../support/declarations.ts'
import { tapped } from '../support/tapped-transport.ts'
import { trainSites } from '../support/virtual-sites.ts'

const never = new AbortController().signal

const CONNECTING = 'access detour instance lane peers relay tunnel webrtc'
const UNTRAINED = 'announcement layout model partitions probe resources result run site tensors tokenizer'
const SUMMED = 'adopted candidate final-mean optimizer secure state witness'

test('of all protocols in the source, a secure run answers and opens only those without own parameters', async t => {
  const { protocols, topics } = await allDeclarations()
  const served = new Set<string>()
  const plain = deriveTransport(memoryNetwork().transport('a'), {
    handle: async protocol => void served.add(protocol.split('/')[2]!),
    publish: async () => {},
  })
  const transport = confined(plain, parseSpecification('averaging: {secure: true}'))
  for (const { id, name } of [...protocols, { id: '/murmuration/undeclared/1.0.0', name: 'undeclared' }]) {
    await transport.handle(id, async () => {})
    if (!served.has(name)) await t.throwsAsync(transport.open('b', id, never), { message: /secure run/ })
  }
  t.deepEqual([...served].sort(), `${CONNECTING} ${UNTRAINED} ${SUMMED}`.split(' ').sort())
  const refused: string[] = []
  for (const { name, idIn } of topics)
    await transport.publish(idIn('run'), new Uint8Array()).catch(() => refused.push(name))
  t.deepEqual(refused, ['fragment'])
})

test('a site neither sends nor applies its own gradient, also when its group breaks', async t => {
  const sent: Buffer[] = []
  const steps: Record<'own' | 'applied', Float32Array>[] = []
  const ports = () => ({
    transport: (transport: Transport) => tapped(transport, ({ bytes }) => sent.push(bytes)),
    trainer(trainer: Trainer) {
      const train = trainer.run.bind(trainer)
      trainer.run = (until, onStep, signal, reduce) =>
        train(until, onStep, signal, async (gradient, ...rest) => {
          const own = gradient.slice()
          await reduce!(gradient, ...rest)
          steps.push({ own, applied: gradient.slice() })
        })
      return trainer
    },
  })
  const sites = { a: { ports }, b: {}, c: {}, d: { step: 1, dies: 8, restarts: 30 } }
  await trainSites(sites, { steps: 12, averaging: { algorithm: 'all-reduce', secure: true } })
  const traffic = Buffer.concat(sent)
  t.is(steps.filter(({ applied }) => !applied.some(Boolean)).length, 1)
  for (const { own, applied } of steps) {
    t.notDeepEqual(applied, own)
    t.false(traffic.includes(Buffer.from(rawBytes(own.slice(-8)))))
  }
})
