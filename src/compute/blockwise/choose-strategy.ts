import { sum } from 'd3-array'
import prettyBytes from 'pretty-bytes'
import type { Residency } from '../weights/base-weights.ts'
import type { MemoryNeeds } from './memory-needs.ts'

/** How block-wise fine-tuning holds the frozen base and the activations, which trades memory for speed. */
export interface Strategy {
  residency: Residency
  /** The tensors in memory. The others stay on disk. */
  held: MemoryNeeds['tensors']
  recomputes: boolean
  /** The memory that this strategy adds to the process. */
  bytes: number
}

/** Returns the fastest strategy that fits into `room` bytes, or else the smallest. */
export function chooseStrategy(needs: MemoryNeeds, room: number): Strategy {
  const strategy = (residency: Residency, recomputes: boolean, held = needs.tensors): Strategy => {
    const weights = sum(held.map(tensor => tensor[residency])) + (residency === 'stored' ? needs.expanded : 0)
    const reading = held.length < needs.tensors.length ? needs.readAhead : 0
    return {
      residency,
      held,
      recomputes,
      bytes: needs.working + weights + reading + (recomputes ? 0 : needs.activations),
    }
  }
  const inMemory = [strategy('float32', false), strategy('stored', false), strategy('stored', true)]
  const fitting = inMemory.find(({ bytes }) => bytes <= room)
  if (fitting) return fitting
  let left = room - strategy('stored', true, []).bytes
  const held = needs.tensors.filter(({ stored }) => {
    left -= stored
    return left >= 0
  })
  return strategy('stored', true, held)
}

/** Returns a line such as `base in Q4_K (3 GB of 4.5 GB read from disk), activations recomputed`. */
export function describeStrategy({ residency, held, recomputes }: Strategy, { tensors }: MemoryNeeds): string {
  const bytesOf = (some: MemoryNeeds['tensors']): number => sum(some.map(tensor => tensor[residency]))
  const [commonest] = [...Map.groupBy(tensors, ({ format }) => format)].sort(
    ([, a], [, b]) => bytesOf(b) - bytesOf(a),
  )[0]!
  const [all, onDisk] = [prettyBytes(bytesOf(tensors)), bytesOf(tensors) - bytesOf(held)]
  const size = onDisk > 0 ? `${prettyBytes(onDisk)} of ${all} read from disk` : all
  return `base in ${residency === 'float32' ? 'float32' : commonest} (${size}), activations ${recomputes ? 'recomputed' : 'kept'}`
}
