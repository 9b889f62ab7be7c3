import type { Shard } from '../../core/model/layout.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import { copyVector } from '../../core/vectors/vector.ts'

/** A run of neighbouring shards: where it lies in the host's vector, and where in ours. */
interface Range {
  offset: number
  length: number
  at: number
}

/** The shards that a peer hosts as one vector, wherever they lie among the parameters. */
export class HostedValues {
  readonly length: number
  readonly #parameters: ParameterHost
  readonly #ranges: readonly Range[]

  constructor(parameters: ParameterHost, shards: readonly Shard[]) {
    this.#parameters = parameters
    this.#ranges = rangesOf(shards)
    this.length = shards.reduce((sum, shard) => sum + shard.length, 0)
  }

  allocate(): Float32Array<SharedArrayBuffer> {
    return this.#parameters.allocate(this.length)
  }

  /** Copies the hosted values. They are all from the same step only while training waits. */
  async snapshot(into: Float32Array<SharedArrayBuffer>): Promise<void> {
    for (const { offset, length, at } of this.#ranges) {
      await this.#parameters.snapshot(offset, into.subarray(at, at + length))
    }
  }

  async add(delta: Float32Array<SharedArrayBuffer>): Promise<void> {
    for (const { offset, length, at } of this.#ranges) {
      await this.#parameters.apply(offset, delta.subarray(at, at + length), 1)
    }
  }

  /** Copies the hosted values out of a vector of all parameters, such as a gradient. */
  read(whole: Float32Array, into: Float32Array): void {
    for (const { offset, length, at } of this.#ranges)
      copyVector(into.subarray(at), whole.subarray(offset, offset + length))
  }

  /** Copies the hosted values back into a vector of all parameters. */
  write(values: Float32Array, whole: Float32Array): void {
    for (const { offset, length, at } of this.#ranges)
      copyVector(whole.subarray(offset), values.subarray(at, at + length))
  }
}

function rangesOf(shards: readonly Shard[]): Range[] {
  const ranges: Range[] = []
  let at = 0
  for (const { offset, length } of shards.toSorted((a, b) => a.offset - b.offset)) {
    const last = ranges.at(-1)
    if (last && last.offset + last.length === offset) last.length += length
    else ranges.push({ offset, length, at })
    at += length
  }
  return ranges
}
