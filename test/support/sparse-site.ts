import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { createArena, simdFor } from '../../src/core/vectors/arena.ts'
import { type ParameterHost, sharedFloats } from '../../src/core/vectors/parameters.ts'
import { addScaled, blend } from '../../src/core/vectors/vector.ts'
import type { SampleSums } from '../../src/exchange/sparse/change-sample.ts'
import { addExactly, type CodedChunk, onGrid } from '../../src/exchange/sparse/entries.ts'
import { HostWork, type WorkComponents } from '../../src/exchange/sparse/host-work.ts'
import { cutRanges, type Range } from '../../src/exchange/sparse/ranges.ts'
import type { SharedSum } from '../../src/exchange/sparse/shared-sum.ts'
import type { ExtractInit, Extraction, RebaseInit, Selection, SparseWork } from '../../src/exchange/sparse/work.ts'
import { roundingOf } from '../../src/peer/external/rounding.ts'
import { clock, updateOf } from './sparse-updates.ts'

export interface TestTensor {
  name: string
  shape: number[]
  dtype: 'float32' | 'bfloat16' | 'float16'
  statistic?: boolean
}

type Vector = 'parameters' | 'second'

/** A `SparseWork` with its trainer, whose parameters and bias-corrected second moments a test reads and writes. */
interface Opened {
  work: SparseWork
  read(vector: Vector): Promise<Float32Array>
  write(vector: Vector, values: Float32Array): Promise<void>
}

export type Implementation = (tensors: readonly TestTensor[], components: WorkComponents) => Promise<Opened>

export const onHost =
  (withSimd: boolean): Implementation =>
  async (tensors, components) => {
    const length = components.ranges.reduce((sum, range) => sum + range.length, 0)
    const vectors = { parameters: new Float32Array(length), second: new Float32Array(length) }
    const narrow = tensors.flatMap(({ name, dtype }) => (dtype === 'float32' ? [] : [[name, dtype] as const]))
    const round = roundingOf({ tensors, rounded: Object.fromEntries(narrow) }, [{ offset: 0, own: 0, length }])
    const parameters: ParameterHost = {
      allocate: sharedFloats,
      round,
      async snapshot(offset, into) {
        into.set(vectors.parameters.subarray(offset, offset + into.length))
        return { step: 0 }
      },
      async apply(offset, delta, scale) {
        addScaled(vectors.parameters.subarray(offset, offset + delta.length), delta, scale)
        round?.(0, vectors.parameters)
        return { step: 0 }
      },
      async readMoments(offset, { second }) {
        second.set(vectors.second.subarray(offset, offset + second.length))
        return second.some(Boolean)
      },
      async mixMoments(offset, { second }, shares) {
        blend(vectors.second.subarray(offset, offset + second.length), 1 - shares.second, second, shares.second)
      },
    }
    const plain = { memory: { allocate: sharedFloats, allocateLong: sharedFloats }, simd: undefined }
    return {
      work: new HostWork({ ...components, parameters, sum: { ...components.sum, ...(!withSimd && plain) } }),
      read: async vector => vectors[vector].slice(),
      async write(vector, values) {
        vectors[vector].set(values)
        round?.(0, vectors.parameters)
      },
    }
  }

/**
 * One site under `sparse` without its policy and network: a test gives the factors, and the other sites' updates.
 * @param next its random numbers. Implementations draw in different orders, and with one number they still sample and round alike.
 */
export async function sparseSite(
  implementation: Implementation,
  tensors: readonly TestTensor[],
  start: Float32Array,
  next = () => 1 / 2,
) {
  const ranges = cutRanges(layoutParameters(tensors.map(tensor => ({ ...tensor, part: 'all' }))).tensors)
  const [arena, shared] = [createArena(), sharedFloats(start.length)]
  const allocate = (length: number) => arena.floats(length)
  const pending: SharedSum['pending'] = ranges.map(() => [])
  const of = ({ offset, length }: Range) => shared.subarray(offset, offset + length)
  const measured: (readonly SampleSums[])[] = []
  const opened = await implementation(tensors, {
    ranges,
    clock,
    random: Object.assign(random(0), { next }),
    transport: { id: 'own' },
    parameters: { allocate, snapshot: async () => ({ step: 0 }), apply: async () => ({ step: 0 }) },
    sum: {
      memory: { allocate, allocateLong: sharedFloats },
      simd: simdFor(0, allocate(1)),
      of,
      async fold(range) {
        const updates = pending[range.index]!.splice(0)
        for (const chunk of updates.flatMap(({ chunks }) => chunks)) addExactly(of(range), chunk)
        return updates
      },
    },
    onMeasured: (range, sums, steps) => {
      const sizesOf = (i: number) => (steps === undefined ? measured[range.index]?.[i] : undefined) ?? sums[i]!
      measured[range.index] = sums.map((each, i) => ({
        ...each,
        owedSize: sizesOf(i).owedSize,
        freshSize: sizesOf(i).freshSize,
      }))
    },
  })
  const { work, read, write } = opened
  await write('parameters', start)
  shared.set(await read('parameters'))
  const add = async (range: Range, chunks: readonly CodedChunk[], author: string) => {
    pending[range.index]!.push({ ...(await updateOf(range, new Float32Array(range.length), 0.01)), chunks, author })
  }
  const send = async (range: Range, { chunks }: Selection, gain: number, steps?: number) => {
    const level = (magnitude: number) => Math.fround(onGrid(gain * magnitude))
    const sent = chunks.flatMap(each => (each.count ? { ...each, low: level(each.low), high: level(each.high) } : []))
    await work.subtract(range, { chunks: sent, scale: 1 / gain, steps })
    await add(range, sent, 'own')
  }
  const each = async <T>(task: (range: Range) => Promise<T>): Promise<T[]> => {
    const results: T[] = []
    for (const range of ranges) results.push(await task(range))
    return results
  }
  return {
    ...opened,
    ranges,
    shared,
    measured,
    each,
    /** Changes the trainer, as steps would. */
    async train(change: Float32Array) {
      await write(
        'parameters',
        (await read('parameters')).map((value, i) => value + change[i]!),
      )
    },
    /** Makes the largest values of a change another site's update of each range. */
    receive: (change: Float32Array, density: number) =>
      each(async range => {
        const { chunks } = await updateOf(range, change.subarray(range.offset, range.offset + range.length), density)
        const onGrids = chunks.map(chunk => ({ ...chunk, low: onGrid(chunk.low), high: onGrid(chunk.high) }))
        await add(
          range,
          onGrids.filter(({ count }) => count > 0),
          'other',
        )
      }),
    publish: (init: (range: Range) => Partial<ExtractInit>, gain = 1): Promise<Extraction[]> =>
      each(async range => {
        await work.snapshot(range, true)
        return await work.exclusively(range, async () => {
          const plain = { density: 1 / 8, rates: undefined, heard: [], proposes: false }
          const found = await work.extract(range, { ...plain, ...init(range) })
          await send(range, found, gain, 1)
          return found
        })
      }),
    flush: (factor?: number): Promise<Selection[]> =>
      each(range =>
        work.exclusively(range, async () => {
          const found = await work.extractRest(range, 1 / 4, factor ? range.tensors.map(() => factor) : undefined)
          await send(range, found, 1)
          return found
        }),
      ),
    rebase: (init: (range: Range) => Partial<RebaseInit> = () => ({})) =>
      each(async range => {
        await (await work.rebase(range, { discounts: undefined, retained: undefined, ...init(range) })).moved
        work.release(range)
      }),
    /** Decodes a selection of each range into one vector. */
    dense(selections: readonly Selection[]): Float32Array {
      const values = new Float32Array(start.length)
      for (const [i, { chunks }] of selections.entries())
        for (const chunk of chunks) if (chunk.count > 0) addExactly(values.subarray(ranges[i]!.offset), chunk)
      return values
    },
  }
}
