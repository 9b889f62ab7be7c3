import { type Random, random } from '../../src/core/math/random.ts'

// The life of a run, as plain data. Times are virtual seconds, and sites are named by letters.

const ALGORITHMS = ['pairwise', 'sparse', 'all-reduce'] as const

interface Site {
  /** Seconds of a step. */
  step: number
  /** Milliseconds that its link adds to every message. @default 5 */
  latency?: number | undefined
  /** Mb/s. */
  up?: number | undefined
  down?: number | undefined
  /** Steps that it announces (0 for none), and after which its loop ends. Never drawn. @default the run's */
  plans?: number
  makes?: number
  /** Makes the run weigh sites by their examples. Never drawn. */
  examples?: number
  /** Whether it has validation data. */
  validates?: boolean
  /** Its stage or expert, and whether it may leave that stage for one without a host. */
  hosts?: number
  moves?: boolean
}

export interface Split {
  kind: 'stage' | 'expert'
  count: number
  /** The values of a stage's micro-batch. @default 16 */
  activations?: number
}

export interface Fault {
  /**
   * `kill` and `stop` end the sites until `to`, when they return in the order given. `late` ones first start at `at`. `firewall`: they
   * accept no connections. `partition` parts them from the rest, and `cut` from each other. `ruin`: their model diverges, but stays
   * finite. `sleep` holds their steps and messages, and `empty` gives them a batch without a gradient. Those two and `reload` are never
   * drawn.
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
    | 'ruin'
    | 'reload'
    | 'sleep'
    | 'empty'
    | 'rollback'
  sites: string
  at: number
  to: number
}

export interface Life {
  seed: number
  algorithm: (typeof ALGORITHMS)[number] | 'fragments' | 'local-sgd'
  /** Under gossip: `averaging.every`. @default 4 */
  every?: number | 'auto'
  /** Under gossip: `averaging.staleness`. */
  staleness?: { policy: string; bound?: number } | undefined
  /** A site's date is wrong by so many seconds. That must change nothing, so no check takes it for a fault. */
  clockJump?: { site: string; at: number; to: number; by: number } | undefined
  /** Steps, or seconds under a deadline. The organizer ends a longer run some time after the last fault. */
  length: number
  /** Whether the run sums its gradients under masks, which only all-reduce can. */
  isMasked?: boolean
  hasDeadline: boolean
  checkpointEvery: number
  /** Whether a site stores only the last seconds of sparse updates, as with a billion parameters. */
  hasSmallStore: boolean
  /** See `tensorsOf` and `lossOf`. */
  ballast?: number
  /** Whether every step moves the ballast too, so that `sparse` has more to send than a slow link carries. */
  isBusy?: boolean
  overfitsAt?: number
  /** Whether the run has the default heartbeats, whose interval grows with the swarm. */
  heartbeatGrows?: boolean
  /** Such a run makes all its steps. */
  split?: Split
  sites: Record<string, Site>
  faults: Fault[]
}

/** For which sites wait for one that is away. */
export const LINGER = 60

export const HEARTBEAT = 5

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

/** Seconds in which the slowest link carries the model once, and a micro-batch through all stages and back. */
export const transferSeconds = ({ ballast = 0, split, sites }: Life): number =>
  (32e-6 * ballast + 24e-6 * (split?.activations ?? 0) * (split?.count ?? 0)) /
  Math.min(...Object.values(sites).flatMap(({ up = 100, down = 100 }) => [up, down]))

const fewestSites = ({ isMasked }: Pick<Life, 'isMasked'>): number => (isMasked ? 4 : 2)

const pick = <T>(stream: Random, items: readonly T[]): T => items[stream.integer(items.length)]!

/** Faults that are drawn one by one hardly ever add up to the later families. */
const FAMILIES = [
  [13, drawMixed],
  [2, drawFastMinority],
  [1, drawLoneRuin],
  [1, drawSlowDownload],
  [2, drawBusyOutage],
  [2, drawUnequalLinks],
  [3, drawSplit],
  [1, drawSlowStages],
  [5, drawLarge],
] as const

export function drawLife(seed: number): Life {
  const stream = random(`life ${seed}`)
  return pick(
    stream,
    FAMILIES.flatMap(([weight, draw]) => Array.from({ length: weight }, () => draw)),
  )(stream, seed)
}

export const drawLargeLife = (seed: number): Life => drawLarge(random(`large life ${seed}`), seed)

const sitesOf = (ids: string, site: (id: string, index: number) => Site): Life['sites'] =>
  Object.fromEntries([...ids].map((id, index) => [id, site(id, index)]))

const PLAIN = { length: 100_000, hasDeadline: false, checkpointEvery: 10, hasSmallStore: false }

/** Fast sites are cut off for longer than anybody waits. */
function drawFastMinority(stream: Random, seed: number): Life {
  const ids = pick(stream, ['abc', 'abcd', 'abcde'])
  const fast = stream
    .shuffle([...ids])
    .slice(0, (ids.length - 1) / 2)
    .join('')
  const [step, validates, at] = [pick(stream, [2, 4, 10]), stream.integer(2) === 0, 30 + stream.integer(40)]
  return {
    ...PLAIN,
    seed,
    algorithm: pick(stream, ['pairwise', 'sparse', 'all-reduce']),
    length: pick(stream, [1000, 100_000]),
    hasSmallStore: stream.integer(2) === 0,
    sites: sitesOf(ids, id => ({ step: fast.includes(id) ? 0.2 : step, validates })),
    faults: [{ kind: 'partition', sites: fast, at, to: at + pick(stream, [100, 130, 180]) }],
  }
}

/** The only site that trains on has the most steps, and a ruined model. Under the other algorithms it cannot ruin the common one. */
function drawLoneRuin(stream: Random, seed: number): Life {
  const ids = pick(stream, ['ab', 'abc', 'abcd'])
  const [lone = '', ...others] = stream.shuffle([...ids])
  const at = 30 + stream.integer(40)
  return {
    ...PLAIN,
    seed,
    algorithm: pick(stream, ['pairwise', 'all-reduce']),
    sites: sitesOf(ids, id => ({ step: id === lone ? 0.4 : 1, validates: true })),
    faults: [
      { kind: pick(stream, ['kill', 'stop']), sites: others.join(''), at, to: at + 150 },
      { kind: 'ruin', sites: lone, at: at + 120, to: at + 120 },
    ],
  }
}

/** Model and optimizer take longer to fetch than sites wait for one that is away. */
function drawSlowDownload(stream: Random, seed: number): Life {
  const [link, at] = [pick(stream, [0.3, 0.4]), 100 + stream.integer(100)]
  const algorithm = pick(stream, ['all-reduce', 'all-reduce', 'pairwise', 'sparse'] as const)
  const kind = pick(stream, ['kill', 'stop', 'late'] as const)
  return {
    ...PLAIN,
    seed,
    algorithm,
    ballast: 2 ** 18,
    checkpointEvery: 1000,
    sites: sitesOf('abc', () => ({
      step: pick(stream, algorithm === 'all-reduce' ? [5, 40] : [2, 4]),
      up: link,
      down: link,
    })),
    faults: [{ kind, sites: pick(stream, ['b', 'c']), at, to: kind === 'late' ? at : at + pick(stream, [20, 130]) }],
  }
}

/**
 * Draws the algorithm of a life on full links. Under `sparse` they go down to 26 kb/s. A final mean counts as stuck below
 * `SLOWEST_LINK`, so the dense algorithms get a larger model, which fills faster links.
 */
function drawBusy(stream: Random) {
  const algorithm = pick(stream, ['sparse', 'sparse', 'sparse', 'pairwise'] as const)
  const [ballast, step] = algorithm === 'sparse' ? [2 ** 16, 2] : [2 ** 18, 0.75]
  /** A site whose link needs `ratio` steps to carry a byte a parameter. */
  const busySite = (ratio: number): Site => {
    const rate = Number(((8e-6 * ballast) / (step * ratio)).toPrecision(2))
    return { step, up: rate, down: rate }
  }
  return { busy: { ...PLAIN, algorithm, ballast, isBusy: true }, busySite }
}

/** One site or half of them are cut off while the links are full, and return with a backlog. */
function drawBusyOutage(stream: Random, seed: number): Life {
  const { busy, busySite } = drawBusy(stream)
  const [ids, ratio, at] = [pick(stream, ['abc', 'abcd', 'abcd']), pick(stream, [2, 5]), 25 + stream.integer(40)]
  const cut = ids.slice(-pick(stream, [1, Math.floor(ids.length / 2)]))
  return {
    ...busy,
    seed,
    hasDeadline: stream.integer(2) === 0,
    length: 300,
    sites: sitesOf(ids, () => busySite(ratio)),
    faults: [{ kind: 'partition', sites: cut, at, to: at + pick(stream, [35, 100]) }],
  }
}

/** One site's uplink, or its link both ways, is many times slower than the others'. */
function drawUnequalLinks(stream: Random, seed: number): Life {
  const { busy, busySite } = drawBusy(stream)
  const ids = pick(stream, ['abc', 'abcd', 'abcde'])
  const [weak, usual, slow] = [pick(stream, [...ids]), busySite(0.5), busySite(pick(stream, [4, 10]))]
  const [down, at] = [pick(stream, [slow, usual]).down, 25 + stream.integer(40)]
  const fault: Fault = {
    kind: pick(stream, ['kill', 'partition']),
    sites: pick(stream, [...ids.slice(1)]),
    at,
    to: at + 35,
  }
  return {
    ...busy,
    seed,
    length: 200,
    sites: sitesOf(ids, id => (id === weak ? { ...slow, down } : usual)),
    faults: pick(stream, [[], [fault]]),
  }
}

/** Stages or experts, of which one may have a second host. */
function drawSplit(stream: Random, seed: number): Life {
  const split = { kind: pick(stream, ['stage', 'expert'] as const), count: pick(stream, [2, 3]) }
  const ids = 'abcd'.slice(0, split.count + pick(stream, [0, 1, 1]))
  // A spare host looks for an abandoned stage every 150 seconds.
  const lasts = split.kind === 'stage' ? [20, 130, 400, 400] : [2, 20, 130]
  const fault = (): Fault => {
    const [kind, at] = [pick(stream, ['kill', 'kill', 'stop', 'partition'] as const), 70 + stream.integer(50)]
    const hit = kind === 'partition' || stream.integer(4) ? ids.slice(1) : 'a'
    return { kind, sites: pick(stream, [...hit]), at, to: at + pick(stream, kind === 'partition' ? [10, 40] : lasts) }
  }
  const sites = sitesOf(ids, (_, i) => ({
    step: 1,
    hosts: i < split.count ? i : stream.integer(split.count),
    moves: i >= split.count,
  }))
  const faults = [fault(), { ...fault(), kind: 'kill' as const }].slice(0, pick(stream, [0, 1, 1, 1, 2, 2]))
  // Somebody starts another host for the one that is away.
  const [away] = faults.filter(({ sites, at, to }) => sites !== 'a' && to - at > LINGER)
  if (away && stream.integer(3) > 0) {
    sites.e = { step: 1, hosts: sites[away.sites]!.hosts! }
    faults.push({ kind: 'late', sites: 'e', at: away.at + 40, to: away.at + 40 })
  }
  return { ...PLAIN, seed, algorithm: 'pairwise', split, length: 300, sites, faults }
}

/** Stages on links that need up to a minute for one micro-batch. */
function drawSlowStages(stream: Random, seed: number): Life {
  const split = { kind: 'stage', count: pick(stream, [2, 3]), activations: pick(stream, [2 ** 17, 2 ** 18]) } as const
  const sites = sitesOf('abc'.slice(0, split.count), (_, hosts) => ({
    step: 1,
    hosts,
    latency: pick(stream, [25, 200]),
    up: pick(stream, [0.05, 0.1, 0.4]),
    down: pick(stream, [0.1, 0.4, 10]),
  }))
  return { ...PLAIN, seed, algorithm: 'pairwise', split, length: 5, sites, faults: [] }
}

/** A large life costs by its seconds, so its faults come in the first minute. */
function sooner(fault: Fault): Fault {
  const at = Math.min(fault.at, 20 + Math.floor(fault.at / 4))
  return { ...fault, at, to: at + fault.to - fault.at }
}

/** Above 17 sites, gossip works with neighbours, sums go by halving, and heartbeats become rare. */
function drawLarge(stream: Random, seed: number): Life {
  const kind = pick(
    stream,
    stream.integer(12)
      ? (['pairwise', 'pairwise', 'pairwise', 'all-reduce'] as const)
      : (['sparse', 'secure', 'secure'] as const),
  )
  const isMasked = kind === 'secure'
  // Where every site sends to every other, a life costs the square of its size, so it has fewer sites and steps.
  const isDense = kind === 'sparse' || kind === 'secure'
  const ids = [...'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMN'].slice(
    0,
    18 + stream.integer(isDense ? 4 : pick(stream, [3, 3, 8, 23])),
  )
  const step = isMasked || kind === 'all-reduce' ? 16 : isDense ? 8 : 5
  const story = pick(stream, ['calm', 'apart', 'mixed'] as const)
  const side = stream
    .shuffle([...ids])
    .slice(0, 4 + stream.integer(Math.floor(ids.length / 2) - 3))
    .join('')
  const fast = story === 'apart' ? pick(stream, ['', side, ids.filter(id => !side.includes(id)).join('')]) : ''
  const [at, validates] = [25 + stream.integer(20), stream.integer(2) === 0]
  const faults: Record<typeof story, Fault[]> = {
    calm: [],
    apart: [{ kind: 'partition', sites: side, at, to: at + LINGER + pick(stream, [60, 100]) }],
    mixed: stream
      .shuffle(drawFaults(stream, ids, true))
      .slice(0, 2)
      .map(sooner)
      .sort((a, b) => a.at - b.at),
  }
  return {
    ...PLAIN,
    seed,
    algorithm: isMasked ? 'all-reduce' : kind,
    ...(isMasked && { isMasked }),
    heartbeatGrows: true,
    // A calm run ends with its last step, and most others by the organizer's order.
    length: story === 'calm' ? Math.floor(48 / step) : pick(stream, [320 / step, 100, 100_000]),
    sites: sitesOf(ids.join(''), id => ({
      step: fast.includes(id) ? step / 3 : step * pick(stream, [0.75, 1]),
      validates,
      latency: pick(stream, [2, 5, 20, 80]),
      up: pick(stream, [2, 20, 100]),
      down: pick(stream, [10, 100]),
    })),
    faults: faults[story],
  }
}

function drawMixed(stream: Random, seed: number): Life {
  // Every fourth life has masks.
  const unmasked = ALGORITHMS[seed % (ALGORITHMS.length + 1)]
  const algorithm = unmasked ?? 'all-reduce'
  const isMasked = unmasked === undefined
  const count = stream.integer(40)
    ? fewestSites({ isMasked }) + pick(stream, isMasked ? [0, 1] : [0, 1, 1, 1, 2, 3])
    : 8 + stream.integer(isMasked ? 4 : 17)
  const hasDeadline = stream.integer(4) === 0
  const spread = (most: number, decades: number): number =>
    Number((most / 10 ** (decades * stream.next())).toPrecision(2))
  // A life costs steps times pairs of sites. Paced sites make only as many as the slowest.
  const slowest = Math.floor(count / 2)
  const [speeds, links] = [pick(stream, [0, hasDeadline ? 0.7 : 1.3]), pick(stream, [0, 2])]
  const ids = [...'abcdefghijklmnopqrstuvwx'.slice(0, count)]
  const pacing = pick(stream, ids)
  const validating = pick(stream, [0, 0.5, 1, 1])
  const site = (id: string): Site => ({
    step: id === pacing ? slowest : spread(slowest, speeds),
    validates: stream.next() < validating,
    ...(links > 0 && { up: spread(100, links), down: spread(100, links) }),
  })
  return {
    seed,
    algorithm,
    ...(isMasked && { isMasked }),
    hasDeadline,
    length: pick(stream, [hasDeadline ? 100 : 30, 200, 400, 1000, 5000, 5000, 100_000, 100_000, 1_000_000]),
    overfitsAt: pick(stream, [30, 1000]),
    checkpointEvery: pick(stream, [10, 10, 50, 1000]),
    hasSmallStore: algorithm === 'sparse' && stream.integer(2) === 0,
    sites: Object.fromEntries(ids.map(id => [id, site(id)])),
    faults: drawFaults(stream, ids, count > fewestSites({ isMasked })),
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
  for (const id of !life.split && ids.length - leavers > fewestSites(life) ? ids.slice(1).reverse() : []) {
    const { [id]: _, ...rest } = sites
    yield { ...life, sites: rest, faults: faults.map(fault => without(fault, id)).filter(fault => fault.sites) }
  }
  for (const [i, fault] of faults.entries())
    for (const id of fault.sites.length > 1 ? fault.sites : '')
      yield { ...life, faults: faults.with(i, without(fault, id)) }
  const step = Math.max(...Object.values(sites).map(site => site.step))
  if (Object.values(sites).some(site => site.up || site.step < step))
    yield {
      ...life,
      sites: Object.fromEntries(
        ids.map(id => [id, { ...sites[id], step, up: undefined, down: undefined, latency: undefined }]),
      ),
    }
  if (life.clockJump) yield { ...life, clockJump: undefined }
  if (life.staleness) yield { ...life, staleness: undefined }
  if (life.hasSmallStore) yield { ...life, hasSmallStore: false }
  if (life.hasDeadline) yield { ...life, hasDeadline: false }
}
