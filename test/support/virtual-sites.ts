import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { type AttackInit, attacks } from '../../src/experiment/attacks/attacks.ts'
import { type Disguise, disguise } from '../../src/experiment/attacks/disguise.ts'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { openPool } from '../../src/experiment/simulation/open-pool.ts'
import { VirtualPeer, type VirtualPeerInit } from '../../src/experiment/simulation/virtual-peer.ts'
import { DisturbedLinks } from '../../src/network/simulation/disturbed-links.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { processFolder } from './tiny-text.ts'

/** Times are virtual seconds. */
export interface VirtualSite {
  /** Of a step. @default 0.2 */
  step?: number
  /** @default the three in turn */
  partition?: number
  joins?: number
  /** @default all that begin with it */
  waitsFor?: number
  isFirewalled?: boolean
  /** Mb/s. @default that of all sites */
  uplink?: number
  downlink?: number
  sleeps?: [from: number, to: number]
  dies?: number
  restarts?: number
  clockOffset?: number
  kept?: VirtualPeerInit['kept']
  isVolunteer?: boolean
  attack?: AttackInit['kind']
  /** It trains on, but nothing passes between it and the sites without this. */
  apart?: [from: number, to: number]
  /** Changes its ports, while it still counts as honest. */
  ports?(time: VirtualTime): Partial<Disguise>
}

const data = await writeDrawnDigits(processFolder())

/** Sites with different digits train a classifier in virtual time. Each is judged on all digits, by the model that it ends with. */
export async function trainSites(
  sites: Record<string, VirtualSite>,
  settings: object = {},
  latency: number | [least: number, most: number] = 10,
  megabits = 100,
) {
  const ids = Object.keys(sites)
  const specification = parseSpecification(
    JSON.stringify({
      seed: 1,
      model: { kind: 'mlp', hidden: [32] },
      data: { kind: 'images', images: data[0], labels: data[1], partition: 'dirichlet', alpha: 0.01, partitions: 3 },
      batch: 32,
      steps: 200,
      sites: {},
      optimizer: { kind: 'adamw', learningRate: 0.05 },
      evaluation: { every: 1e6, batches: 16 },
      checkpoint: { every: 50 },
      heartbeat: { interval: 2, timeout: 10 },
      ...settings,
    }),
  )
  const pool = await openPool(specification, { peers: ids.length })
  const [time, stream] = [new VirtualTime(), random('sites')]
  const equal = createLinks(
    Array.isArray(latency) ? { kind: 'wan', latency } : { kind: 'uniform', latency, up: megabits, down: megabits },
    ids,
    stream.fork('links'),
  )
  const bandwidth = (id: string) => {
    const { uplink, downlink } = sites[id] ?? {}
    return { ...equal.bandwidth(id), ...(uplink && { up: 125 * uplink }), ...(downlink && { down: 125 * downlink }) }
  }
  const links = new DisturbedLinks(time, { ...equal, bandwidth })
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const events: (TelemetryEvent & { by: string; at: number })[] = []
  const ends: Promise<void>[] = []
  const peers: VirtualPeer[] = ids.map((id, i) => {
    const { step = 0.2, joins, sleeps, dies, restarts, clockOffset = 0, attack, apart, ports } = sites[id]!
    const end = Promise.withResolvers<void>()
    if (!attack && (dies === undefined || restarts !== undefined)) ends.push(end.promise)
    const honest = () => peers.flatMap(peer => (sites[peer.id]!.attack ? [] : (peer.sample?.parameters ?? [])))
    const knowledge = { honest, progress: () => 0, random: stream.fork('attack') }
    const peer = new VirtualPeer(
      { time, network, pool, random: stream.fork('peers') },
      {
        id,
        specification,
        partition: sites[id]!.partition ?? i % 3,
        expert: 0,
        part: 0,
        region: 'here',
        quorum: sites[id]!.waitsFor ?? (joins ? 1 : Object.values(sites).filter(site => !site.joins).length),
        steps: () => () => 1000 * step + links.pausedFor(id),
        keepsCheckpoints: true,
        kept: sites[id]!.kept,
        isVolunteer: sites[id]!.isVolunteer,
        disguise: attack
          ? disguise(attacks[attack](knowledge), knowledge)
          : ports && { ...disguise({}, knowledge), ...ports(time) },
        onEvent: event => void events.push({ ...event, by: id, at: time.now() / 1000 }),
        onEnd: error => (error ? end.reject(error) : end.resolve()),
      },
    )
    if (sites[id]!.isFirewalled) network.firewall(id)
    peer.clockOffset = 1000 * clockOffset
    const at = (seconds: number | undefined, task: () => void) =>
      seconds !== undefined && time.schedule(1000 * seconds, task)
    at(joins ?? 0, () => time.busy(peer.start(joins ? ids[0] : undefined)))
    at(sleeps?.[0], () => links.pause(id, 1000 * (sleeps![1] - sleeps![0])))
    at(apart?.[0], () => {
      for (const other of ids.filter(each => !sites[each]!.apart)) {
        links.hold(id, other, 1000 * (apart![1] - apart![0]))
        links.hold(other, id, 1000 * (apart![1] - apart![0]))
      }
    })
    at(dies, () => peer.kill())
    at(restarts, () => time.busy(peer.start()))
    return peer
  })
  try {
    await time.run(Promise.all(ends))
    const accuracy: Record<string, number> = {}
    for (const { id, last } of peers)
      if (last) accuracy[id] = (await pool.evaluate(() => last.parameters)).metrics.accuracy!
    const all = <K extends TelemetryEvent['type']>(id: string, type: K) =>
      events.filter(
        (event): event is Extract<(typeof events)[0], { type: K }> => event.by === id && event.type === type,
      )
    return {
      accuracy,
      parameters: (id: string) => peers[ids.indexOf(id)]!.last!.parameters,
      seconds: time.now() / 1000,
      traffic: (id: string) => network.traffic(id),
      all,
      result: (id: string) => all(id, 'result').at(-1)!,
      warnings: (id: string) => all(id, 'warning').map(({ reason }) => reason),
    }
  } finally {
    for (const peer of peers) peer.kill()
    await pool.close()
  }
}
