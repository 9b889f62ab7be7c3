// A whole peer with a tiny GPT, paced to a step a second. Control traffic is all that crosses its TCP sockets, less its exchanges.
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Recorded } from '../../../src/core/events/telemetry.ts'
import { startPeer } from '../../../src/peer/launch.ts'
import type { TrainingStart } from '../../../src/peer/starting/setup/run-role.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { EXCHANGE_EVERY, type Setup } from './setup.ts'

process.on('disconnect', () => process.exit())
const [{ scope, interval, seconds, directory, bootstrap, runKey }] = (await once(process, 'message')) as [
  Setup & { directory: string; bootstrap: string[]; runKey: string },
]

const sockets: Socket[] = []
for (const channel of ['net.client.socket', 'net.server.socket']) {
  subscribe(channel, message => void sockets.push((message as { socket: Socket }).socket))
}

const counted = { sent: 0, received: 0, ok: 0, failed: 0, lost: 0 }

function write(event: Recorded): void {
  if (event.type === 'membership' && event.change === 'lost') counted.lost++
  if (event.type !== 'exchange') return
  counted.sent += event.bytesSent
  counted.received += event.bytesReceived
  if (event.role === 'initiator') counted[event.outcome === 'ok' ? 'ok' : 'failed']++
}

function totals() {
  const { user, system } = process.cpuUsage()
  return {
    ...counted,
    sent: sockets.reduce((sum, socket) => sum + socket.bytesWritten, -counted.sent),
    received: sockets.reduce((sum, socket) => sum + socket.bytesRead, -counted.received),
    processorMs: (user + system) / 1000,
    ms: performance.now(),
  }
}

const heard = new Set<string>()

async function report({ transport }: TrainingStart): Promise<void> {
  const before = totals()
  heard.clear()
  await sleep(1000 * seconds)
  const after = totals()
  const change = (key: keyof typeof before) => after[key] - before[key]
  process.send?.({
    'members known': heard.size,
    connections: transport.connected().length,
    'control sent, kB/s': change('sent') / change('ms'),
    'control received, kB/s': change('received') / change('ms'),
    'resident memory, MB': process.memoryUsage.rss() / 1e6,
    'processor, % of a core': (100 * change('processorMs')) / change('ms'),
    'exchanges succeeded': change('ok'),
    'exchanges failed': change('failed'),
    'members lost': change('lost'),
  })
}

async function onReady(start: TrainingStart): Promise<void> {
  const { trainer } = start
  const run = trainer.run.bind(trainer)
  let isFirst = true
  trainer.run = async (until, ...rest) => {
    if (isFirst) process.send?.('training') // a paced site calls this again after each wait
    isFirst = false
    for (let { step } = await trainer.save(); step < until; await sleep(1000)) await run(++step, ...rest)
  }
  process.send?.(start.partition)
  await once(process, 'message')
  process.once('message', () => report(start))
}

const specification = parseSpecification(
  JSON.stringify({
    model: { layers: 1, width: 16, heads: 2, context: 16 },
    batch: 4,
    shards: 1,
    sites: {},
    // Paced sites bring their own data, and so negotiate no partitions.
    ...(scope === 'swarm' && { data: { partitions: 1 } }),
    steps: 1000,
    averaging: { every: EXCHANGE_EVERY },
    heartbeat: { interval, timeout: 5 * interval, scope },
  }),
)
const network = { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], bootstrap, mdns: false, relay: false }
await startPeer(
  specification,
  {
    name: 'peer',
    directory,
    network,
    runKey,
    compute: { backend: 'cpu', threads: 1 },
    sinks: [{ write }],
    onReady,
    onStatus: peer => heard.add(peer),
  },
  new AbortController().signal,
)
