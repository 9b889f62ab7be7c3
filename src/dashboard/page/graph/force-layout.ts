import {
  type ForceLink,
  forceCollide,
  forceLink,
  forceManyBody,
  forceSimulation,
  forceX,
  forceY,
  type Simulation,
  type SimulationLinkDatum,
} from 'd3-force'

/** A peer's place, in world units. It keeps its identity as long as the peer is there. */
export interface Body {
  readonly id: string
  x: number
  y: number
  vx: number
  vy: number
  index: number
}

export interface Tie extends SimulationLinkDatum<Body> {
  readonly key: string
  readonly source: Body
  readonly target: Body
}

export interface Connection {
  /** A key that is the same from both ends. */
  readonly key: string
  readonly a: string
  readonly b: string
}

/** World units between two connected peers, if nothing else pulled at them. */
const TIE_LENGTH = 90
const CALM = 0.012
/** World units between two columns, and how strongly a peer is held in its own. */
const COLUMN = { width: 170, pull: 0.6 }
/** How strongly a connection pulls, over the number of each end's: a peer that exchanges with all others has no place of its own. */
const PULL = 0.5
/** How strongly peers push each other away, and half the distance that they keep: room for a node and its name. */
const PUSH = { strength: -160, radius: 40 }
/** The pull towards the middle, summed over both directions. Their ratio gives the swarm its shape. */
const GRAVITY = 0.1
/** Least and greatest width over height: longer ones would be lines. */
const ASPECT = { least: 0.5, most: 3 }
/** Share of the connections that may change before the layout follows. */
const RESTLESS = 0.5
/** Heat of a first layout, of another shape, of a peer's coming or going, and of a connection's. */
const HEAT = { first: 1, shape: 0.5, peer: 0.18, connection: 0.04 }

/** Where the peers stand. Peers that stay keep their places: a change stirs the swarm only a little. */
/**
 * Places the peers by d3-force. It is deterministic: the same swarm with the same changes stands in the same places.
 */
export class Layout {
  bodies: Body[] = []
  ties: Tie[] = []
  readonly #byId = new Map<string, Body>()
  #tieKeys = new Set<string>()
  readonly #degrees = new Map<Body, number>()
  /** Connections added or removed since the layout last moved. */
  #unsettled = 0
  #aspect = 0
  /** The column of each peer that has one, counted from 0. */
  #columns: ReadonlyMap<string, number> = new Map()
  readonly #links: ForceLink<Body, Tie>
  readonly #simulation: Simulation<Body, Tie>

  constructor() {
    const degree = (body: Body) => this.#degrees.get(body) ?? 1
    this.#links = forceLink<Body, Tie>()
      .distance(TIE_LENGTH)
      .strength(tie => PULL / (degree(tie.source) * degree(tie.target)))
    this.#simulation = forceSimulation<Body, Tie>()
      .stop()
      .alphaMin(CALM)
      .alphaDecay(0.025)
      .velocityDecay(0.5)
      .force('charge', forceManyBody<Body>().strength(PUSH.strength).theta(1.5))
      .force('apart', forceCollide<Body>(PUSH.radius))
      .force('links', this.#links)
      .alpha(0)
    this.shape(1)
  }

  /** Spreads the swarm to the aspect ratio of its area: width over height. */
  shape(aspect: number): void {
    const next = Math.min(ASPECT.most, Math.max(ASPECT.least, aspect))
    if (Math.abs(next / this.#aspect - 1) < 0.1) return
    this.#aspect = next
    this.#gather()
  }

  /** Puts peers into columns, from left to right. */
  align(columns: ReadonlyMap<string, number>): void {
    if (columns.size === this.#columns.size && [...columns].every(([id, column]) => this.#columns.get(id) === column))
      return
    this.#columns = columns
    this.#gather()
  }

  /** Pulls each peer towards the middle, or towards its column. */
  #gather(): void {
    const down = this.#aspect ** 1.5 / (1 + this.#aspect ** 1.5)
    const middle = Math.max(0, ...this.#columns.values()) / 2
    const columnOf = ({ id }: Body) => this.#columns.get(id)
    const x = forceX<Body>(body => COLUMN.width * ((columnOf(body) ?? middle) - middle))
    this.#simulation
      .force(
        'x',
        x.strength(body => (columnOf(body) === undefined ? GRAVITY * (1 - down) : COLUMN.pull)),
      )
      .force('y', forceY<Body>().strength(GRAVITY * down))
    if (this.bodies.length > 0) this.#heat(HEAT.shape)
  }

  get calm(): boolean {
    return this.#simulation.alpha() < CALM
  }

  body(id: string): Body | undefined {
    return this.#byId.get(id)
  }

  /** Sets the peers and their connections. */
  update(ids: readonly string[], connections: readonly Connection[]): void {
    const first = this.bodies.length === 0
    const dropped = this.#dropAbsent(ids)
    const fresh = ids.filter(id => !this.#byId.has(id))
    if (fresh.length > 0) this.#place(fresh, connections)
    const peersChanged = dropped || fresh.length > 0
    if (peersChanged) {
      this.bodies = ids.map(id => this.#byId.get(id)!)
      this.#simulation.nodes(this.bodies)
    }
    this.#unsettled += this.#tie(connections, peersChanged)
    if (peersChanged) this.#heat(first ? HEAT.first : HEAT.peer)
    // New pairs exchange all the time: the layout moves only once many did.
    else if (this.#unsettled > RESTLESS * this.ties.length) this.#heat(HEAT.connection)
  }

  /** Advances the layout by one step. Returns false once it is at rest. */
  tick(): boolean {
    if (this.calm) return false
    this.#simulation.tick()
    return true
  }

  /** Runs the layout until it is at rest, at most so many ticks: for reduced motion. */
  settle(ticks: number): void {
    for (let i = 0; i < ticks && this.tick(); i++);
  }

  #heat(heat: number): void {
    this.#unsettled = 0
    this.#simulation.alpha(Math.max(this.#simulation.alpha(), heat))
  }

  #dropAbsent(ids: readonly string[]): boolean {
    const present = new Set(ids)
    let dropped = false
    for (const id of this.#byId.keys()) {
      if (present.has(id)) continue
      this.#byId.delete(id)
      dropped = true
    }
    return dropped
  }

  /** A new peer starts between the peers that it is connected to; without any, at a place derived from its id. */
  #place(fresh: readonly string[], connections: readonly Connection[]): void {
    const spread = TIE_LENGTH * 0.6 * Math.sqrt(fresh.length + this.bodies.length)
    const newcomers = new Set(fresh)
    const sums = new Map<string, { x: number; y: number; n: number }>()
    const near = (id: string, other: Body | undefined) => {
      if (!other || !newcomers.has(id)) return
      const sum = sums.get(id) ?? { x: 0, y: 0, n: 0 }
      sums.set(id, { x: sum.x + other.x, y: sum.y + other.y, n: sum.n + 1 })
    }
    if (this.bodies.length > 0) {
      for (const { a, b } of connections) {
        near(a, this.#byId.get(b))
        near(b, this.#byId.get(a))
      }
    }
    for (const id of fresh) {
      const [u, v] = unitSquare(id)
      const angle = 2 * Math.PI * u
      const sum = sums.get(id)
      const reach = sum ? TIE_LENGTH : spread * Math.sqrt(v)
      const x = (sum ? sum.x / sum.n : 0) + reach * Math.cos(angle)
      const y = (sum ? sum.y / sum.n : 0) + reach * Math.sin(angle)
      this.#byId.set(id, { id, x, y, vx: 0, vy: 0, index: 0 })
    }
  }

  /** Returns how many connections were added or removed. */
  #tie(connections: readonly Connection[], peersChanged: boolean): number {
    const same = connections.length === this.#tieKeys.size && connections.every(({ key }) => this.#tieKeys.has(key))
    if (same && !peersChanged) return 0
    const before = this.#tieKeys
    this.#tieKeys = new Set(connections.map(({ key }) => key))
    this.ties = []
    for (const { key, a, b } of connections) {
      const source = this.#byId.get(a)
      const target = this.#byId.get(b)
      if (source && target && source !== target) this.ties.push({ key, source, target })
    }
    this.#degrees.clear()
    for (const { source, target } of this.ties) {
      for (const end of [source, target]) this.#degrees.set(end, (this.#degrees.get(end) ?? 0) + 1)
    }
    this.#links.links(this.ties)
    const kept = connections.reduce((n, { key }) => n + Number(before.has(key)), 0)
    return this.#tieKeys.size + before.size - 2 * kept
  }
}

/** Two numbers in [0, 1) that an id always has (FNV-1a over its characters, twice). */
function unitSquare(id: string): [number, number] {
  const hash = (seed: number) => {
    let h = seed
    for (let i = 0; i < id.length; i++) h = Math.imul(h ^ id.charCodeAt(i), 0x01000193)
    h = Math.imul(h ^ (h >>> 15), 0x2c1b3c6d)
    return ((h ^ (h >>> 13)) >>> 0) / 2 ** 32
  }
  return [hash(0x811c9dc5), hash(0x9e3779b9)]
}
