import type { Observation, ObservationLog } from './observation.ts'

/** A place in a `MemoryLog`: the number of observations that came before it. */
export type MemoryPosition = number

/** Observations dropped at a time: so many, or fewer if they are long, as heartbeats (untrusted input) may be. */
const CHUNK = 1024
/** The most bytes in a chunk, measured as JSON. */
const CHUNK_BYTES = 1 << 20

interface Chunk {
  /** The number of the chunk's first observation. */
  readonly begin: number
  readonly observations: Observation[]
  bytes: number
}

/** The newest observations of messages that arrive once. */
export class MemoryLog implements ObservationLog<MemoryPosition> {
  readonly #most: number
  readonly #chunks: [Chunk, ...Chunk[]] = [{ begin: 0, observations: [], bytes: 0 }]
  #end = 0
  #latest = 0

  /** @param capacity the most observations to hold, in whole chunks of 1024; each chunk holds at most 1 MiB */
  constructor(capacity: number) {
    this.#most = Math.max(2, Math.ceil(capacity / CHUNK))
  }

  get begin(): MemoryPosition {
    return this.#chunks[0].begin
  }

  get whole(): boolean {
    return this.begin === 0
  }

  /** The position after the newest observation. */
  get end(): MemoryPosition {
    return this.#end
  }

  /** Keeps an observation, at its own time or that of the one before, whichever is later; returns it as kept. */
  append(observation: Observation): Observation {
    this.#latest = Math.max(this.#latest, observation.time)
    const kept = observation.time === this.#latest ? observation : { ...observation, time: this.#latest }
    const chunk = this.#roomy()
    chunk.observations.push(kept)
    chunk.bytes += JSON.stringify(kept).length
    this.#end++
    return kept
  }

  holds(position: MemoryPosition): boolean {
    return position >= this.begin
  }

  async *read(from: MemoryPosition, until: number, signal: AbortSignal) {
    for (let position = Math.max(from, this.begin); position < this.#end; ) {
      signal.throwIfAborted()
      const held = Math.max(position, this.begin) // chunks may go while the reader pauses
      const chunk = this.#chunks.findLast(({ begin }) => begin <= held)!
      const rest = chunk.observations.slice(held - chunk.begin)
      const after = rest.findIndex(({ time }) => time > until)
      const observations = after < 0 ? rest : rest.slice(0, after)
      position = held + observations.length
      yield { observations, position }
      if (after >= 0) return
    }
  }

  /** The newest chunk, or a new one if that is full. */
  #roomy(): Chunk {
    const newest = this.#chunks.at(-1)!
    if (newest.observations.length < CHUNK && newest.bytes < CHUNK_BYTES) return newest
    const chunk = { begin: this.#end, observations: [], bytes: 0 }
    this.#chunks.push(chunk)
    if (this.#chunks.length > this.#most) this.#chunks.shift()
    return chunk
  }
}
