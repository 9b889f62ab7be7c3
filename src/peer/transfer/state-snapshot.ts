import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { startSha256 } from '../../core/bytes/sha256.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import {
  copyLong,
  filling,
  knownHash,
  type LongSource,
  type LongVector,
  pagesOf,
  type RangeHash,
  release,
  withHashes,
} from '../../core/vectors/long-vector.ts'
import { type ParameterHost, scratchOf } from '../../core/vectors/parameters.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import type { Manifest } from './state-protocol.ts'

export interface ModelLender {
  /**
   * Copies the model for a joiner.
   * @param copyShown copies the trainer's parameters, and returns their step
   */
  lend(
    into: LongVector,
    copyShown: () => Promise<number>,
  ): Promise<Pick<Manifest, 'step' | 'version' | 'checksum'> & { hashes?: readonly RangeHash[] | undefined }>
}

/** One copy of all parameters, at one step, with its manifest. */
export interface StateSnapshot {
  values: LongSource
  /** The manifest, which lists the shards and their hashes. Undefined if the parameters held NaN or infinity. */
  manifest: Manifest | undefined
}

export interface SnapshotComponents {
  parameters: Pick<ParameterHost, 'scratch'> & {
    snapshot(...range: Parameters<ParameterHost['snapshot']>): Promise<{ step: number }>
  }
  /** The model's layout, whose `shards` are those that the manifest lists. */
  layout: ParameterLayout
  clock: Clock
  /** Decides which model a joiner gets. @default the parameters are sent as they are */
  common?: ModelLender | undefined
  progress(): Pick<Manifest, 'tokens' | 'counts'>
}

/** Milliseconds for which new joiners get the same copy: several that come together share it. */
const FRESH = 30_000

/** Milliseconds for which the copy outlives a broken transfer, so that its joiner can resume. */
const RESUME_MS = 60_000

/** The most joiners that are served at once, since each takes bandwidth from the averaging. */
const MAX_READERS = 2

/** The attempts to copy shard by shard. If a step ends during each of them, steps are short enough to wait for. */
const ATTEMPTS = 3

/** The values that are hashed between two turns of the event loop, which takes about half a millisecond. */
const SLICE = 128 * 1024

interface Held {
  id: number
  made: Promise<StateSnapshot>
  /** The time at which the copy was ready. */
  at?: number
  readers: number
}

/**
 * The one copy of a peer's parameters that all joiners share. It is made when a joiner asks and none is fresh, retained
 * while a joiner reads it, and released after the last, unless a transfer is to be resumed.
 */
export class SharedSnapshot {
  readonly #components: SnapshotComponents
  #current: Held | undefined
  /** Cancels the release of a copy without readers. */
  #expiry: AbortController | undefined
  #made = 0

  constructor(components: SnapshotComponents) {
    this.#components = components
  }

  /** Whether another reader has to wait: there are enough already, or the copy is too old. */
  isBusy(): boolean {
    if (!this.#current?.readers) return false
    return (
      this.#current.readers >= MAX_READERS || this.#components.clock.now() - (this.#current.at ?? Infinity) >= FRESH
    )
  }

  /**
   * Calls `read` with the promise of a copy, which stays unchanged until `read` ends. Do not call it while `isBusy`.
   * @param resumed the id of a broken transfer's copy, which is used again if it is still there
   */
  async read(read: (snapshot: Promise<StateSnapshot>) => Promise<void>, resumed?: number): Promise<void> {
    this.#expiry?.abort()
    const { id: last, readers, at } = this.#current ?? {}
    if (!this.#current || (readers === 0 && last !== resumed && at !== undefined)) {
      const id = this.#made++
      this.#drop()
      const fresh: Held = { id, made: this.#make(id), readers: 0 }
      fresh.made
        .catch(() => {}) // The readers get the error.
        .then(() => {
          fresh.at = this.#components.clock.now()
        })
      this.#current = fresh
    }
    const held = this.#current
    held.readers += 1
    try {
      await read(held.made)
      if (--held.readers === 0) this.#drop()
    } catch (error) {
      if (--held.readers === 0) this.#releaseLater().catch(() => {}) // a reader came first
      throw error
    }
  }

  #drop(): void {
    this.#current?.made.then(
      ({ values }) => release(values),
      () => {}, // A copy that failed holds nothing to release.
    )
    this.#current = undefined
  }

  async #releaseLater(): Promise<void> {
    this.#expiry = new AbortController()
    await this.#components.clock.sleep(RESUME_MS, this.#expiry.signal, { ref: false })
    if (this.#current?.readers === 0) this.#drop()
  }

  async #make(snapshot: number): Promise<StateSnapshot> {
    const values = scratchOf(this.#components.parameters, this.#components.layout.length)
    return await filling(values, this.#fill(values, snapshot))
  }

  async #fill(values: LongVector, snapshot: number): Promise<StateSnapshot> {
    const { layout, clock, progress, common } = this.#components
    const copy = (): Promise<number> => this.#copy(values)
    const { hashes, ...copied } = common ? await common.lend(values, copy) : { step: await copy(), hashes: undefined }
    const { tokens, counts } = progress()
    // A loop's values were checked when they were read, so a copy with known hashes needs no pass over its file.
    const isChecked = this.#components.parameters.scratch !== undefined
    const shards = await describeShards({ values: withHashes(values, hashes), layout, clock, isChecked })
    return {
      values,
      manifest: shards && {
        type: 'manifest',
        snapshot,
        ...copied,
        tokens,
        counts,
        shards,
      },
    }
  }

  /**
   * Copies the shards one by one: a large vector as a whole has to wait for the end of a step, which may take longer than a joiner waits.
   * @returns the local steps finished
   */
  async #copy(into: LongVector): Promise<number> {
    const { parameters, layout } = this.#components
    if (parameters.scratch) return await this.#copyPages(into)
    const values = into as Float32Array<SharedArrayBuffer>
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const copies = layout.shards.map(({ offset, length }) =>
        parameters.snapshot(offset, values.subarray(offset, offset + length)),
      )
      const [step, ...others] = new Set((await Promise.all(copies)).map(stamp => stamp.step))
      if (step !== undefined && others.length === 0) return step
    }
    return (await parameters.snapshot(0, values)).step
  }

  /** Copies the parameters of a loop in another process. It trains on meanwhile, so later pages may be steps newer. */
  async #copyPages(into: LongVector): Promise<number> {
    let step = 0
    const read = async (offset: number, page: Float32Array): Promise<void> => {
      step = (await this.#components.parameters.snapshot(offset, page as Float32Array<SharedArrayBuffer>)).step
    }
    await copyLong(into, { length: into.length, read })
    return step
  }
}

/** Returns the shards of a vector as a manifest lists them; undefined if it holds NaN or infinity. */
export async function describeShards({
  values,
  layout,
  clock,
  isChecked = false,
}: Pick<SnapshotComponents, 'layout' | 'clock'> & { values: LongSource; isChecked?: boolean }): Promise<
  Manifest['shards'] | undefined
> {
  const shards: Manifest['shards'] = []
  let finite = true
  for (const { name, offset, length } of layout.shards) {
    const known = knownHash(values, { offset, length })
    if (known && isChecked) {
      shards.push({ name, length, sha256: known })
      continue
    }
    const hash = startSha256()
    for await (const [, page] of pagesOf(values, { offset, length }))
      for (let at = 0; at < page.length; at += SLICE) {
        const slice = page.subarray(at, at + SLICE)
        finite &&= allFinite(slice)
        if (!known) hash.update(rawBytes(slice))
        await clock.turn()
      }
    shards.push({ name, length, sha256: known ?? hash.hex() })
  }
  return finite ? shards : undefined
}
