import { Semaphore } from '../../core/semaphore.ts'
import { warn } from '../../core/telemetry.ts'
import { addScaled, blend, copyVector, roughSumOfSquares, triad } from '../../core/vector.ts'
import type { SparseState } from './inbox.ts'
import { USUAL_PERIOD } from './influence.ts'
import { CHUNK, cutRange, inTurns, type Part, type Range } from './parts.ts'
import { signedBytes } from './protocol.ts'
import { Selector } from './selection.ts'
import type { SparseComponents } from './shared-sum.ts'
import { discount, narrow, widen } from './unsent.ts'
import { type CodedChunk, encodeUpdate, entriesOf, GRID, onGrid, type Update } from './update.ts'
import type { SignedUpdate } from './update-store.ts'

/** What is left of the unsent change after `USUAL_PERIOD` steps (SparseLoCo, arXiv:2508.15706). */
const DECAY = 0.95

/** Passes over the model with updates that are too small or too large, before the user is told. */
const ODD_PASSES = 5

type Vector = Float32Array<SharedArrayBuffer>

/** The arithmetic of `sparse`: what a site publishes of its own change, and how it follows the shared model. */
export class OwnChange {
  readonly #c: SparseComponents & SparseState
  readonly #selector: Selector
  readonly #change: Vector
  readonly #rounded: Vector
  /** Error feedback, by part. A site that trains alone needs none. */
  readonly #unsent = new Map<Part, Uint16Array>()
  /** The same of one part at a time, in float32. */
  #widened: Vector | undefined
  readonly #widening = new Semaphore(1)
  readonly #numbering = new Semaphore(1)
  #silent = 0
  #clipped = 0

  constructor(components: SparseComponents & SparseState) {
    const allocate = (length: number): Vector => components.parameters.allocate(length)
    this.#c = components
    this.#selector = new Selector(
      { ...components, allocate },
      Math.max(...components.parts.map(({ length }) => length)),
    )
    this.#change = allocate(CHUNK)
    this.#rounded = allocate(CHUNK)
  }

  forget(): void {
    for (const unsent of this.#unsent.values()) unsent.fill(0)
  }

  /**
   * Adds the site's change of a part to what is unsent, and takes the largest entries out of that.
   * @param own the trainer's values
   * @param steps since the part's last update
   */
  extract(part: Part, own: Vector, density: number, steps: number): Promise<Omit<Update, 'sums'>> {
    return this.#widening.run(async () => {
      const update = await this.#extract(part, own, density, steps)
      await inTurns(this.#c.clock, part.chunks, ({ start, end }) =>
        narrow(this.#widened!.subarray(start, end), this.#unsent.get(part)!.subarray(start, end)),
      )
      return update
    })
  }

  async #extract(part: Part, own: Vector, density: number, steps: number): Promise<Omit<Update, 'sums'>> {
    const { clock, influence, contribution } = this.#c
    const unsent = await this.#accumulate(part, own)
    const selected = await this.#selector.select(part, unsent, density)
    const { period } = influence
    const factor = influence.factor(density, steps)
    const size = selected.norm / Math.sqrt(period)
    const isAlike = this.#c.isAlike?.() ?? false
    const allowed = Math.min(1, this.#limit(isAlike) / (size || 1))
    // The further beyond the limit, the likelier a mistake, which would do harm even at the limit.
    const gain = factor * allowed ** (isAlike ? 1 : 2)
    const level = (magnitude: number): number => Math.fround(onGrid(gain * magnitude))
    const chunks = selected.chunks.map(chunk => {
      const [low, high] = [level(chunk.low), level(chunk.high)]
      return { ...chunk, low, high, count: low + high > 0 ? chunk.count : 0 }
    })
    const filled = chunks.filter(({ count }) => count > 0)
    await inTurns(clock, filled, chunk => subtract(unsent, chunk, 1 / gain))
    this.#watchSilence(filled.length > 0)
    if (allowed > 0 && !isAlike) this.#watchClipping(allowed)
    const statistics = Float32Array.from(part.statistics.flatMap(({ start, end }) => [...own.subarray(start, end)]))
    return { part, weight: contribution?.weight() ?? 0, size, scale: factor * Math.sqrt(period), chunks, statistics }
  }

  /** Signs an update and adds it to the shared model. */
  publish(update: Update, onSigned: (signed: SignedUpdate) => void): Promise<void> {
    const { sum, bound, transport, run } = this.#c
    return this.#numbering.run(async () => {
      const numbered = { log: sum.own, number: sum.count(sum.own.id), body: encodeUpdate(update) }
      const signature =
        (await transport.signatures?.sign(signedBytes(run, sum.version.base, numbered))) ?? new Uint8Array()
      bound.note(transport.id, update, numbered.number === 0)
      onSigned({ ...numbered, signature })
      sum.add({ ...numbered, signature }, { ...update, chunks: update.chunks.filter(({ count }) => count > 0) })
    })
  }

  /**
   * Moves the trainer to the shared model with all that has arrived, plus its change since it had these values.
   * @param values are overwritten
   * @returns the step at which that happened
   */
  async rebase(part: Part, values: Vector): Promise<number> {
    const { sum, clock, parameters, transport } = this.#c
    const others = (await sum.fold(part)).filter(({ author }) => author !== transport.id)
    const unsent = this.#unsent.get(part)
    await inTurns(clock, cutRange({ start: 0, end: part.length }, CHUNK), range =>
      addScaled(values.subarray(range.start, range.end), this.#shared(part, range), -1),
    )
    const [{ step }] = await Promise.all([
      parameters.apply(part.offset, values, -1),
      unsent &&
        inTurns(
          clock,
          others.flatMap(({ chunks }) => chunks),
          chunk => discount(unsent, chunk),
        ),
    ])
    return step
  }

  /** Adds what has arrived to the trainer, which keeps all of its own change. */
  async follow(part: Part, buffer: Vector): Promise<void> {
    await inTurns(this.#c.clock, cutRange({ start: 0, end: part.length }, CHUNK), range =>
      copyVector(buffer.subarray(range.start), this.#shared(part, range)),
    )
    await this.rebase(part, buffer)
  }

  /**
   * At most a chunk of the shared model, as the trainer would hold it; valid until the next call. Published as a site's own change, the
   * rounding to 16 bits would undo every update below that resolution.
   */
  #shared(part: Part, { start, end }: Range): Float32Array {
    const { sum, parameters } = this.#c
    const exact = sum.of(part).subarray(start, end)
    const rounded = this.#rounded.subarray(0, end - start)
    copyVector(rounded, exact) // into reach of the SIMD loops
    parameters.round?.(part.offset + start, rounded)
    return rounded
  }

  async #accumulate(part: Part, own: Vector): Promise<Vector> {
    const { clock, parameters, influence, traffic } = this.#c
    const stored = this.#unsent.get(part) ?? new Uint16Array(part.length)
    this.#unsent.set(part, stored)
    this.#widened ??= parameters.allocate(Math.max(...this.#c.parts.map(({ length }) => length)))
    // Padding and statistics are in no chunk, but the selector samples them.
    const unsent = this.#widened.subarray(0, part.length)
    for (const [i, { end }] of [{ end: 0 }, ...part.blocks].entries()) unsent.fill(0, end, part.blocks[i]?.start)
    const decay = DECAY ** Math.min(1, influence.period / USUAL_PERIOD)
    let squares = 0
    await inTurns(clock, part.chunks, ({ start, end }) => {
      widen(stored.subarray(start, end), unsent.subarray(start, end))
      const change = this.#change.subarray(0, end - start)
      triad(change, own.subarray(start, end), this.#shared(part, { start, end }), -1)
      const added = roughSumOfSquares(change)
      // The trainer reports its own divergence, and the others must not get it.
      if (!Number.isFinite(added)) return
      blend(unsent.subarray(start, end), decay, change, 1)
      squares += added
    })
    traffic.latest.distance = Math.sqrt(squares / part.length)
    return unsent
  }

  /** The first updates only announce their size, so that a site with a wrong learning rate is clipped from the start. */
  #limit(isAlike: boolean): number {
    const { bound, sum, transport, parts, sites } = this.#c
    bound.meet([transport.id, ...sites()])
    return (
      bound.limitFor(transport.id, isAlike) ??
      (sites().length > 1 && sum.count(sum.own.id) < parts.length ? 0 : Infinity)
    )
  }

  #watchClipping(allowed: number): void {
    const { telemetry, parts } = this.#c
    this.#clipped = allowed < 1 / 2 ? this.#clipped + 1 : Math.min(this.#clipped, Math.max(0, this.#clipped - 1))
    if (this.#clipped < ODD_PASSES * parts.length) return
    this.#clipped = -Infinity
    const message =
      "This site's updates are several times as large as the others', so they hardly count. Compare the sites' learning rates and inputs"
    warn(telemetry, 'updates-clipped', message)
  }

  #watchSilence(hasSent: boolean): void {
    const { telemetry, parts, traffic } = this.#c
    if (hasSent) this.#silent = -Infinity
    if (traffic.latest.distance === 0 || ++this.#silent !== ODD_PASSES * parts.length) return
    const message = `This site's changes stay below ${GRID.toPrecision(1)}, the least that sparse averaging sends. Raise the learning rate, or use averaging.algorithm=pairwise`
    warn(telemetry, 'updates-too-small', message)
  }
}

function subtract(unsent: Float32Array, chunk: CodedChunk, scale: number): void {
  const [places, changes] = entriesOf(chunk)
  const values = unsent.subarray(chunk.start)
  for (let i = 0; i < places.length; i++) values[places[i]!]! -= scale * changes[i]!
}
