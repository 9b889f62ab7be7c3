import { countBuffersAsMemory } from '../../core/machine/external-memory.ts'
import type { Averager } from '../../exchange/averager.ts'
import { type CodecId, codecs } from '../../exchange/compression/codecs.ts'
import type { PeerId } from '../../network/transport.ts'
import { BareTls } from './bare-tls.ts'
import { STILL_SHARD, stillPeer } from './still-peer.ts'

/** One of the processes of `murmur bench exchange`; `benchmark-exchange.ts` forks them. It ends with its parent. */
export interface PeerReady {
  id: PeerId
  address: string
  port: number
}

/** What the process does next, and with which others. It answers with the outcome. */
export type Task =
  | { kind: 'dial' | 'pair' | 'bare'; partner: PeerReady }
  | { kind: 'group'; others: readonly PeerReady[] }
  | { kind: 'drift' }

countBuffersAsMemory() // as the command does for peers

const parameters = Number(process.argv[2])
const codec = process.argv[3] as CodecId
let partners: readonly PeerId[] = []
const { transport, pairs, group, drift } = await stillPeer(parameters, codec, () => partners)
const bare = new BareTls(codecs[codec].encodedLength(parameters))

process.once('disconnect', () => process.exit())
process.on('message', async (task: Task) => process.send?.(await run(task).catch(String)))
process.send?.({ id: transport.id, address: transport.addresses()[0]!, port: await bare.listen() } satisfies PeerReady)

async function run(task: Task): Promise<string> {
  switch (task.kind) {
    case 'dial':
      await transport.dial(task.partner.address, AbortSignal.timeout(10_000))
      return 'ok'
    case 'pair':
      return await average(pairs, [task.partner])
    case 'group':
      return await average(group, task.others)
    case 'bare':
      await bare.swap(task.partner.port)
      return 'ok'
    case 'drift':
      drift()
      return 'ok'
  }
}

async function average(averager: Averager, others: readonly PeerReady[]): Promise<string> {
  partners = others.map(({ id }) => id)
  return await averager.exchange(STILL_SHARD)
}
