/**
 * One stream between two hosts that meet at a bootstrap node, whose receiver checks every byte and prints the address after each block.
 *   node endless-transfer.ts <bootstrap> [<the address that the sender printed>]
 */
import { libp2pTransport } from '../../src/network/libp2p/transport.ts'
import { until } from './until.ts'

const BYTES = 128 * 1024
const block = (index: number): Buffer => Buffer.alloc(BYTES, `${index} `)

const { signal } = new AbortController()
const [bootstrap = '', sender] = process.argv.slice(2)
const transport = await libp2pTransport({ bootstrap: [bootstrap], relay: { client: true } })
await transport.handle('/endless', async channel => {
  for (let index = 0; ; index++) await channel.sendBulk([block(index)], signal)
})
await transport.start()
if (sender === undefined) {
  console.log((await transport.relayedAddresses?.(signal))?.[0])
} else {
  const peer = await transport.dial(sender, signal)
  await until(async () => transport.pathTo?.(peer) === 'direct')
  const channel = await transport.open(peer, '/endless', signal)
  for (let index = 0; ; index++) {
    const received = Buffer.concat(await Array.fromAsync(channel.receiveBulk(BYTES, signal)))
    if (!received.equals(block(index))) throw new Error(`Block ${index} is damaged`)
    console.log(channel.address)
  }
}
