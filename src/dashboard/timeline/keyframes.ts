import { copySwarm, type Swarm } from './swarm-record.ts'

/** The swarm as it was after everything up to a position, from where a later moment is reached. */
export interface Keyframe<Position> {
  readonly time: number
  readonly position: Position
  readonly swarm: Swarm
}

/** Bytes that a peer and an edge cost in a snapshot, about: most of their records differ from one snapshot to the next. */
const PEER_BYTES = 4096
const EDGE_BYTES = 256

const LEAST_RETAINED = 4
const BUDGET = 96 * 2 ** 20

export interface KeyframesInit<Position> {
  /** The weight between two snapshots at first. It doubles each time they are thinned. Must be > 0. */
  every: number
  /** Whether the observations after a position are still held: else its snapshot is of no use. */
  usable(position: Position): boolean
  /** Bytes that all snapshots may take, about. @default 96 MiB */
  budget?: number
}

/** Snapshots of a run of any length within a memory budget: when it is used up, every other one is dropped. */
export class Keyframes<Position> {
  readonly #init: KeyframesInit<Position>
  #every: number
  #frames: Keyframe<Position>[] = []
  #bytes = 0
  #weight = Number.POSITIVE_INFINITY

  constructor(init: KeyframesInit<Position>) {
    this.#init = init
    this.#every = init.every
  }

  /**
   * Stores a copy of the swarm if enough was added since the last one.
   * @param weight the weight of what was added since the last call
   */
  offer(time: number, position: Position, swarm: Swarm, weight: number): void {
    this.#weight += weight
    if (this.#weight < this.#every) return
    this.#weight = 0
    this.#retain(this.#frames.filter(retained => this.#init.usable(retained.position)))
    this.#retain([...this.#frames, { time, position, swarm: copySwarm(swarm) }])
    if (this.#bytes <= (this.#init.budget ?? BUDGET) || this.#frames.length <= LEAST_RETAINED) return
    this.#retain(this.#frames.filter((_, i) => i % 2 === 0))
    this.#every *= 2
  }

  /** Returns the latest snapshot at or before a time. */
  before(time: number): Keyframe<Position> | undefined {
    return this.#frames.findLast(retained => retained.time <= time && this.#init.usable(retained.position))
  }

  first(): Keyframe<Position> | undefined {
    return this.#frames.find(({ position }) => this.#init.usable(position))
  }

  #retain(retained: Keyframe<Position>[]): void {
    this.#frames = retained
    this.#bytes = retained.reduce((sum, { swarm }) => sum + cost(swarm), 0)
  }
}

function cost({ peers, edges }: Swarm): number {
  return peers.size * PEER_BYTES + edges.size * EDGE_BYTES
}
