import { type Random, random } from '../../src/core/random.ts'

// The life of a run, as plain data. Times are virtual seconds, and sites are named by letters.

const ALGORITHMS = ['pairwise', 'sparse', 'all-reduce', 'secure'] as const

interface Site {
  /** Seconds of a step. */
  step: number
  /** Mb/s. */
  up?: number | undefined
  down?: number | undefined
  /** Steps that it announces (0 for none), and after which its loop ends. Never drawn. @default the run's */
  plans?: number
  makes?: number
  /** Whether it has validation data. Never drawn. */
  validates?: boolean
}

export interface Fault {
  /**
   * `kill` and `stop` end the sites until `to`, when they return in the order given. `late` ones first start at `at`. `firewall`: they
   * accept no connections. `partition` parts them from the rest, and `cut` from each other. `reload` is never drawn.
   */
  kind:
    | 'kill'
    | 'stop'
    | 'full-disk'
    | 'late'
    | 'firewall'
    | 'partition'
    | 'cut'
    | 'leave'
    | 'remove'
    | 'nan'
    | 'reload'
    | 'rollback'
  sites: string
  at: number
  to: number
}

export interface Life {
  seed: number
  algorithm: (typeof ALGORITHMS)[number]
  /** Steps, or seconds under a deadline. The organizer ends a longer run some time after the last fault. */
  length: number
  hasDeadline: boolean
  checkpointEvery: number
  /** Whether a site stores only the last seconds of sparse updates, as with a billion parameters. */
  hasSmallStore: boolean
  sites: Record<string, Site>
  faults: Fault[]
}

/** For which sites wait for one that is away. */
export const LINGER = 60

/** Between the returns of the sites of one fault. */
export const STAGGER = 12

/** When the last fault is over. */
export const calmAt = ({ faults }: Life): number =>
  Math.max(
    20,
    ...faults.map(({ kind, to, sites }) =>
      kind === 'full-disk' ? 0 : to + (kind === 'kill' || kind === 'stop' ? STAGGER * (sites.length - 1) : 0),
    ),
  )

const fewestSites = ({ algorithm }: Pick<Life, 'algorithm'>): number => (algorithm === 'secure' ? 4 : 2)

const pick = <T>(stream: Random, items: readonly T[]): T => items[stream.integer(items.length)]!

export function drawLife(seed: number): Life {
  const stream = random(`life ${seed}`)
  const algorithm = ALGORITHMS[seed % ALGORITHMS.length]!
  const count = stream.integer(40)
    ? fewestSites({ algorithm }) + pick(stream, algorithm === 'secure' ? [0, 1] : [0, 1, 1, 1, 2, 3])
    : 8 + stream.integer(algorithm === 'secure' ? 4 : 17)
  const hasDeadline = stream.integer(4) === 0
  const spread = (most: number, decades: number): number =>
    Number((most / 10 ** (decades * stream.next())).toPrecision(2))
  // A life costs steps times pairs of sites. Paced sites make only as many as the slowest.
  const slowest = Math.floor(count / 2)
  const [speeds, links] = [pick(stream, [0, hasDeadline ? 0.7 : 2]), pick(stream, [0, 2])]
  const ids = [...'abcdefghijklmnopqrstuvwx'.slice(0, count)]
  const pacing = pick(stream, ids)
  const site = (id: string): Site => ({
    step: id === pacing ? slowest : spread(slowest, speeds),
    ...(links > 0 && { up: spread(100, links), down: spread(100, links) }),
  })
  return {
    seed,
    algorithm,
    hasDeadline,
    length: pick(stream, [hasDeadline ? 100 : 30, 200, 400, 5000, 100_000, 100_000, 1_000_000]),
    checkpointEvery: pick(stream, [10, 10, 50, 1000]),
    hasSmallStore: algorithm === 'sparse' && stream.integer(2) === 0,
    sites: Object.fromEntries(ids.map(id => [id, site(id)])),
    faults: drawFaults(stream, ids, count > fewestSites({ algorithm })),
  }
}

/** Most kinds are off in each life, so that the others meet often (Groce et al. 2012, "Swarm testing"). */
function drawFaults(stream: Random, ids: readonly string[], hasSpare: boolean): Fault[] {
  const some = (of: readonly string[], count = 1 + stream.integer(Math.min(5, of.length))): string =>
    stream
      .shuffle([...of])
      .slice(0, count)
      .join('')
  const faults: Fault[] = []
  const maybe = (
    oneIn: number,
    kind: Fault['kind'],
    sites: string,
    lasts = [0],
    at = 25 + stream.integer(150),
  ): void => {
    if (stream.integer(oneIn) === 0) faults.push({ kind, sites, at, to: at + pick(stream, lasts) })
  }
  const joiners = ids.slice(1)
  maybe(2, 'kill', some(ids, pick(stream, [1, undefined])), [2, 20, 130])
  const outage = some(ids, Math.min(6, ids.length))
  maybe(3, 'kill', outage, [2, 20], 100 + stream.integer(75))
  maybe(4, 'stop', some(ids), [2, 20, 130])
  // Often at the sites that return first, which then agree on an old model.
  maybe(2, 'full-disk', pick(stream, [some(ids), outage.slice(0, -1)]), [160], 15 + stream.integer(20))
  maybe(5, 'late', some(joiners, 1))
  maybe(5, 'partition', some(joiners), [10, 40, 130])
  maybe(6, 'nan', some(ids, 1))
  maybe(5, 'rollback', some(ids))
  if (hasSpare) maybe(5, pick(stream, ['leave', 'remove']), some(joiners, 1))
  if (ids.length > 2) maybe(6, 'cut', some(joiners, 2), [40, 130])
  if (ids.length > 2) maybe(6, 'firewall', joiners.join(''), [0], 0)
  return faults.sort((a, b) => a.at - b.at)
}

/** Lives that are one change simpler. */
export function* simplerLives(life: Life): Generator<Life> {
  const { sites, faults } = life
  const ids = Object.keys(sites)
  const without = (fault: Fault, id: string): Fault => ({ ...fault, sites: fault.sites.replace(id, '') })
  for (const i of faults.keys()) yield { ...life, faults: faults.toSpliced(i, 1) }
  const leavers = faults.filter(({ kind }) => kind === 'leave' || kind === 'remove').length
  for (const id of ids.length - leavers > fewestSites(life) ? ids.slice(1).reverse() : []) {
    const { [id]: _, ...rest } = sites
    yield { ...life, sites: rest, faults: faults.map(fault => without(fault, id)).filter(fault => fault.sites) }
  }
  for (const [i, fault] of faults.entries())
    for (const id of fault.sites.length > 1 ? fault.sites : '')
      yield { ...life, faults: faults.with(i, without(fault, id)) }
  const step = Math.max(...Object.values(sites).map(site => site.step))
  if (Object.values(sites).some(site => site.up || site.step < step))
    yield { ...life, sites: Object.fromEntries(ids.map(id => [id, { step }])) }
  if (life.hasSmallStore) yield { ...life, hasSmallStore: false }
  if (life.hasDeadline) yield { ...life, hasDeadline: false }
}
