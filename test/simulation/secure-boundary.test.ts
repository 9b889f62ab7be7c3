import test from 'ava'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { rawBytes } from '../../src/core/raw-bytes.ts'
import type { VirtualTime } from '../../src/core/virtual-time.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../src/network/memory.ts'
import type { Transport } from '../../src/network/transport.ts'
import { confined } from '../../src/peer/connection/boundary.ts'
import { withSparseState } from '../../src/peer/connection/sparse-state.ts'
import { fetchParameters } from '../../src/peer/transfer/result-protocol.ts'
import { askWitnesses } from '../../src/peer/transfer/witnesses.ts'
import { inMemory } from '../../src/run/checkpoint/model-state.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { allDeclarations } from '../support/declarations.ts'
import { ordered } from '../support/orders.ts'
import { tapped } from '../support/tapped-transport.ts'
import { trainSites } from '../support/virtual-sites.ts'

const never = new AbortController().signal

const CONNECTING = 'access detour instance lane peers relay tunnel webrtc'
const UNTRAINED = 'announcement layout model partitions probe resources result run site tensors tokenizer'

for (const [algorithm, withModel] of [
  ['local-sgd', 'adopted candidate secure state witness'],
  ['all-reduce', 'adopted candidate final-mean optimizer secure state witness'],
])
  test(`of all protocols in the source, secure ${algorithm} answers and opens only those without own parameters`, async t => {
    const { protocols, topics } = await allDeclarations()
    const served = new Set<string>()
    const plain = deriveTransport(memoryNetwork().transport('a'), {
      handle: async protocol => void served.add(protocol.split('/')[2]!),
      publish: async () => {},
    })
    const transport = confined(plain, parseSpecification(`averaging: {algorithm: ${algorithm}, secure: true}`))
    for (const { id, name } of [...protocols, { id: '/murmuration/undeclared/1.0.0', name: 'undeclared' }]) {
      await transport.handle(id, async () => {})
      if (!served.has(name)) await t.throwsAsync(transport.open('b', id, never), { message: /secure run/ })
    }
    t.deepEqual([...served].sort(), `${CONNECTING} ${UNTRAINED} ${withModel}`.split(' ').sort())
    const refused: string[] = []
    for (const { name, idIn } of topics)
      await transport.publish(idIn('run'), new Uint8Array()).catch(() => refused.push(name))
    t.deepEqual(refused, ['fragment'])
  })

test('a site that stands still with steps of its own shows only the last mean, on any stream', async t => {
  const sent: Buffer[] = []
  const own: Float32Array[] = []
  let [run, layout] = ['', undefined as Trainer['layout'] | undefined]
  const stopped = (time: VirtualTime, transport: Transport): Transport => ordered(40).ports!(time).transport!(transport)
  const watched = (time: VirtualTime) => ({
    trainer(trainer: Trainer) {
      layout = trainer.layout
      const train = trainer.run.bind(trainer)
      trainer.run = async (...turn) => {
        await train(...turn)
        own.push((await trainer.save()).parameters.slice())
      }
      return trainer
    },
    transport: (transport: Transport) =>
      tapped(stopped(time, transport), ({ on, to, bytes }) => {
        if (!to) run = on.split('/')[1]!
        sent.push(bytes)
      }),
  })
  let shown: Promise<{ values: Float32Array; distance: number | undefined }> | undefined
  const curious = (clock: VirtualTime) => ({
    transport(transport: Transport) {
      shown = clock.sleep(30_000).then(async () => {
        const link = {
          transport: withSparseState(transport, parseSpecification('averaging: {secure: true}')),
          clock,
          run,
          layout: layout!,
        }
        const values = await inMemory((await fetchParameters(link, { peer: 'a' }, never)).parameters)
        const peers = [{ peer: 'a', shards: layout!.shards.map(({ name }) => name) }]
        return { values, distance: (await askWitnesses({ ...link, peers }, values, '', never))[0]?.distance }
      })
      return stopped(clock, transport)
    },
  })
  const sites = { a: { ports: watched }, b: { ports: curious }, c: ordered(40), d: { step: 1, dies: 14 } }
  const ended = await trainSites(sites, { averaging: { secure: true, every: 5 } })
  const { values, distance } = await shown!
  t.true(values.every((value, i) => value === ended.parameters('c')[i]))
  t.is(distance, 0)
  const traffic = Buffer.concat(sent)
  const reveals = (parameters: Float32Array): boolean => traffic.includes(Buffer.from(rawBytes(parameters.slice(-8))))
  t.true(reveals(values), 'the tap sees plain values')
  t.true(own.length >= 3)
  t.false(own.some(reveals))
})

test('under all-reduce, a site neither sends nor applies its own gradient, also when its group breaks', async t => {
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
