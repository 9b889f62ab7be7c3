// Repeated int8 exchanges between two network namespaces, in turns with a reused TCP connection that carries as many bytes both ways at once.
// Needs what test/support/hosts.sh needs.
//   npx node experiments/network/distant-exchange.ts [--round-trip 100] [--megabits N] [--parameters 3700000]
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { median } from '../../src/core/math/median.ts'
import { int8 } from '../../src/exchange/compression/int8.ts'
import { STILL_SHARD, stillPeer } from '../../src/tasks/bench/still-peer.ts'

const HOSTS = join(import.meta.dirname, '../../test/support/hosts.sh')
const RESPONDER = { host: '198.51.100.11', port: 5001 }
const ROUNDS = { warmUp: 5, timed: 15 }

const {
  values: options,
  positionals: [role, responderAddress],
} = parseArgs({
  allowPositionals: true,
  options: {
    'round-trip': { type: 'string', default: '100' },
    megabits: { type: 'string' },
    parameters: { type: 'string', default: '3700000' },
  },
})
const parameters = Number(options.parameters)
const payload = new Uint8Array(int8.encodedLength(parameters))

if (role === 'respond') await respond()
else if (role === 'initiate') await initiate(responderAddress!)
else await runBoth()

async function runBoth(): Promise<void> {
  const env = { ...process.env, NET: `distant${process.pid}` }
  const hosts = (...args: string[]) => execFileSync('bash', [HOSTS, ...args], { env })
  const start = (host: string, ...args: string[]) =>
    spawn('bash', [HOSTS, 'on', host, ...process.argv, ...args], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  process.once('exit', () => hosts('down')).once('SIGINT', () => process.exit(130))
  hosts('up')
  hosts('delay', 'u2', `${Number(options['round-trip']) / 2}`)
  if (options.megabits) hosts('rate', 'u2', options.megabits, options.megabits)
  const [address] = await once(start('u1', 'respond').stdout, 'data')
  const initiator = start('u2', 'initiate', `${address}`.trim())
  initiator.stdout.pipe(process.stdout)
  process.exit((await once(initiator, 'close'))[0])
}

async function respond(): Promise<void> {
  const { transport } = await stillPeer(parameters, 'int8', () => [], RESPONDER.host)
  createServer({ noDelay: true }, socket => {
    let received = 0
    socket.on('data', ({ length }) => {
      if (received % payload.length === 0) socket.write(payload)
      received += length
      if (received % payload.length === 0) socket.write('.') // else the initiator would not know when its bytes had arrived
    })
  }).listen(RESPONDER, () => console.log(transport.addresses()[0]))
}

async function initiate(address: string): Promise<void> {
  const partners: string[] = []
  const { transport, pairs, drift } = await stillPeer(parameters, 'int8', () => partners)
  partners.push(await transport.dial(address, AbortSignal.timeout(30_000)))
  const socket = connect({ ...RESPONDER, noDelay: true })
  const rounds: { tcp: number; exchange: number }[] = []
  while (rounds.length < ROUNDS.warmUp + ROUNDS.timed) {
    drift()
    const begun = performance.now()
    await swap(socket)
    const between = performance.now()
    const outcome = await pairs.exchange(STILL_SHARD)
    if (outcome !== 'ok') throw new Error(`An exchange failed: ${outcome}`)
    rounds.push({ tcp: between - begun, exchange: performance.now() - between })
  }
  const timed = rounds.slice(ROUNDS.warmUp)
  const [tcpMs, exchangeMs] = [median(timed.map(({ tcp }) => tcp)), median(timed.map(({ exchange }) => exchange))]
  console.log(JSON.stringify({ bytes: payload.length, tcpMs, exchangeMs, fraction: tcpMs / exchangeMs }))
  process.exit()
}

async function swap(socket: Socket): Promise<void> {
  socket.write(payload)
  let missing = payload.length + 1
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    missing -= chunk.length
    if (missing === 0) return
  }
}
