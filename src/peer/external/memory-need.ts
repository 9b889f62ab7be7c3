import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { MOST_IN_MEMORY } from '../../core/vectors/long-vector.ts'
import { sparseBytes } from '../../exchange/sparse/sparse-averager.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import { shardsPerPiece } from '../member/shard-groups.ts'

/** The memory of Node and libp2p themselves. It is already taken when free memory is measured. */
const PROCESS_BYTES = 250e6

/**
 * The copies of the model on disk beside the retained checkpoints: the next checkpoint, and two for joiners or the
 * final mean.
 */
const TEMPORARY_COPIES = 3

/**
 * The bytes for each value of a piece, the unit in which the final mean averages a large model. It holds three vectors
 * of a piece, and the last piece's until they are garbage-collected.
 */
const PIECE_BYTES = 16

/**
 * The further bytes for each parameter when a loop computes `sparse` on a CPU: four for its copy of the shared model,
 * and about two for the ranges under way. Its unsent change takes the place of the peer's.
 */
const LOOP_BYTES = 6

interface NeedInit {
  specification: Pick<RunSpecification, 'averaging' | 'checkpoint'>
  layout: ParameterLayout
  /** Whether the loop would do the arithmetic of `sparse` in host memory. @default false */
  computesOnCpu?: boolean
  /** The free memory and disk space, in bytes. */
  free: { memory: number; disk: number }
}

/**
 * Counts the memory that a peer takes beside the user's training loop, so that a shortage is reported before training.
 * Vectors are counted as they are reserved, which is before they are filled or fetched.
 */
export class MemoryNeed {
  readonly #telemetry: Telemetry
  readonly #init: NeedInit
  #bytes = 0
  #isAnnounced = false

  /** @throws see `add` */
  constructor(telemetry: Telemetry, init: NeedInit) {
    this.#telemetry = telemetry
    this.#init = init
    const { length, shards } = init.layout
    const piece = Math.min(length, shardsPerPiece(shards) * shards[0]!.length)
    const inLoop = init.computesOnCpu ? LOOP_BYTES * length : 0
    this.add(rulesOf(init.specification).isReplicated ? sparseBytes(length) + inLoop : PIECE_BYTES * piece)
  }

  /** Counts further bytes. @throws MurmurError `USAGE` before `announce`, if the need exceeds the free memory */
  add(bytes: number): void {
    const { specification, layout, free } = this.#init
    this.#bytes += bytes
    if (this.#isAnnounced || this.#bytes <= free.memory) return
    const { name } = rulesOf(specification)
    const other =
      name === 'pairwise' ? '' : ', or start the run with averaging.algorithm=pairwise, which holds one shard at a time'
    throw new MurmurError({
      code: 'USAGE',
      message: `Averaging ${layout.length.toLocaleString('en')} parameters with ${name} needs at least ${prettyBytes(this.#bytes)} of memory beside the model, and ${prettyBytes(free.memory)} are free. Free some, train a LoRA adapter${other}`,
      details: { needed: this.#bytes, free: free.memory },
    })
  }

  /** Records the need of memory and disk, and warns if the disk is short. Call it once the peer has joined. */
  announce(): void {
    const { specification, layout, free } = this.#init
    this.#isAnnounced = true
    const disk =
      4 * layout.length * (specification.checkpoint.keep + (layout.length > MOST_IN_MEMORY ? TEMPORARY_COPIES : 1))
    const detail = `this peer needs about ${prettyBytes(PROCESS_BYTES + this.#bytes)} of memory and up to ${prettyBytes(disk)} of disk`
    this.#telemetry.record({ type: 'state', state: 'connecting', detail })
    if (disk <= free.disk) return
    const message = `Checkpoints and temporary copies may take ${prettyBytes(disk)}, and the run directory has ${prettyBytes(free.disk)} free. Choose another directory, or lower checkpoint.keep`
    warn(this.#telemetry, 'disk-short', message)
  }
}
