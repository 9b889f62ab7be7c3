/**
 * Measures the transport between two hosts that meet through a bootstrap node, such as the homes of test/support/hosts.sh.
 *
 *   node experiments/network/direct-link.ts <bootstrap>              prints its address and serves
 *   node experiments/network/direct-link.ts <bootstrap> <address>    prints the rate of each transfer
 */
import { libp2pTransport } from '../../src/network/libp2p/transport.ts'
import { request } from '../../src/network/request.ts'
import { type Channel, receiveChunks } from '../../src/network/transport.ts'

const BYTES = 16 * 2 ** 20
const TRIALS = 3

const { signal } = new AbortController()
const send = (channel: Channel): Promise<void> => channel.sendBulk([new Uint8Array(BYTES)], signal)
const receive = (channel: Channel): Promise<void> => receiveChunks(channel, BYTES, () => {}, signal)

async function swap(channel: Channel): Promise<void> {
  await Promise.all([send(channel), receive(channel)])
  await channel.send(new Uint8Array(), signal)
  await channel.receive(signal)
}

const [bootstrap = '', address] = process.argv.slice(2)
const transport = await libp2pTransport({ bootstrap: [bootstrap], relay: { client: true } })
await transport.handle('/one-way', send)
await transport.handle('/both-ways', swap)
await transport.start()
if (address === undefined) {
  console.log((await transport.relayedAddresses?.(signal))?.[0])
} else {
  const peer = await transport.dial(address, signal)
  for (const [protocol, transfer] of Object.entries({ '/one-way': receive, '/both-ways': swap })) {
    for (let trial = 0; trial < TRIALS; trial++) {
      const start = performance.now()
      await request(transport.open(peer, protocol, signal, BYTES), transfer)
      const rate = (8 * BYTES) / 1000 / (performance.now() - start)
      console.log(protocol, transport.pathTo?.(peer), `${rate.toFixed(1)} Mb/s`)
    }
  }
  await transport.stop()
}
