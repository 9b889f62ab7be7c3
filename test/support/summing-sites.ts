import { random } from '../../src/core/math/random.ts'
import { Reputation } from '../../src/core/mesh/reputation.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { createArena } from '../../src/core/vectors/arena.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import type { AveragerComponents, Contribution } from '../../src/exchange/averager.ts'
import { SummingAverager, type SummingInit } from '../../src/exchange/power-sgd/summing-averager.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'

interface Init extends Partial<SummingInit> {
  sites?: number
  shapes?: number[][]
  /** Mb/s of each site. */
  link?(site: number): { up: number; down: number }
  latency?: number
  share?(site: number): number
  hasSimd?(site: number): boolean
  tap?(transport: Transport, site: number): Transport
}

export const STEP_MS = 1000

/** Averagers without a trainer, in virtual time. */
export async function summingSites(init: Init = {}) {
  const { sites: count = 4, shapes = [[37, 51], [7]], link = () => ({ up: 100, down: 100 }), latency = 5 } = init
  const ids = Array.from({ length: count }, (_, i) => `site-${10 + i}`)
  const layout = layoutParameters(shapes.map((shape, i) => ({ name: `t${i}`, part: 'all', shape })))
  const time = new VirtualTime()
  const bandwidth = (id: string) => ({ up: 125 * link(ids.indexOf(id)).up, down: 125 * link(ids.indexOf(id)).down })
  const links = { ...createLinks({ kind: 'uniform', latency }, ids, random('links')), bandwidth }
  const network = simulatedNetwork({ time, random: random('network'), links })
  const arena = createArena()
  const live = new Set(ids)
  const open = async (id: string, site: number) => {
    const allocate = (init.hasSimd?.(site) ?? true) ? arena.floats.bind(arena) : sharedFloats
    const [transport, gradient, values] = [network.transport(id), allocate(layout.length), allocate(layout.length)]
    const components: Partial<AveragerComponents> = {
      ...{ ...layout, clock: time, run: 'run', reputation: new Reputation(time), telemetry: { record() {} } },
      transport: init.tap?.(transport, site) ?? transport,
      training: () => [...live].filter(other => other !== id),
      recheck() {},
      contribution: { share: () => init.share?.(site) ?? 1 } as Contribution,
      parameters: {
        allocate,
        async snapshot(_, into) {
          into.set(values)
          return { step: 0 }
        },
        async apply(_, delta) {
          for (const i of values.keys()) values[i]! += delta[i]!
          return { step: 0 }
        },
      },
    }
    const settings = { every: 200, timeout: 60, rank: 'auto' as const, secure: true, ...init }
    const averager = new SummingAverager(components as AveragerComponents, settings)
    await transport.start()
    await averager.start()
    return { id, site, averager, gradient, values }
  }
  const sites = await time.run(Promise.all(ids.map(open)))
  /** @param dying not awaited */
  const step = async (fill: (gradient: Float32Array, site: number) => unknown, dying?: string) => {
    const began = time.now()
    const one = async ({ site, averager, gradient }: (typeof sites)[number]) => {
      const { bytesSent } = averager.counters
      fill(gradient, site)
      await time.sleep(STEP_MS)
      await averager.reduceGradient(gradient, 100, new AbortController().signal)
      return { mean: gradient, sent: averager.counters.bytesSent - bytesSent, ms: time.now() - began - STEP_MS }
    }
    const running = sites.filter(({ id }) => live.has(id)).map(site => ({ id: site.id, done: one(site) }))
    return await time.run(Promise.all(running.filter(({ id }) => id !== dying).map(({ done }) => done)))
  }
  return { time, network, live, sites, step, length: layout.length }
}

export function fillWithNoise(values: Float32Array, seed: number): Float32Array {
  const stream = random(seed)
  for (let i = 0; i < values.length; i++) values[i] = stream.next() - 0.5
  return values
}
