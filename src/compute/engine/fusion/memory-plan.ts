import { bytesOf, type Graph, isGiven, owner, type Value } from '../graph.ts'
import type { Segment } from './segments.ts'

/** Where the values lie that pass from one part of a graph to another. Those whose lives do not overlap may share memory. */
export interface MemoryPlan {
  /** The address of each value, in bytes. */
  addresses: ReadonlyMap<Value, number>
  /** Address of the memory that each loop may use while it runs. */
  scratch: number
  /** The index of the part from which on a value has its place. */
  firstUses: ReadonlyMap<Value, number>
  /** The total size of the values and the scratch memory. */
  bytes: number
}

const CACHE_LINE = 64

/**
 * The gap between two values. Most are a multiple of 4 KiB long, and a loop over several would use one set of the cache
 * for all of them.
 */
const GAP = 5 * CACHE_LINE

/** A short life, in parts of the graph. A value that lives longer is probably held for the backward pass. */
const SHORT_LIFE = 3

/** Memory for values that begin at the same address, from the first part that uses one of them to the last. */
interface Slot {
  start: number
  bytes: number
  first: number
  last: number
}

/**
 * Places the values in one memory, each at the lowest address that is free during its life. The graph's inputs and outputs have
 * memory of their own, and get a place only if a loop uses them.
 */
export function planMemory(graph: Graph, parts: readonly Segment[]): MemoryPlan {
  const slots = slotsOf(graph, parts)
  const isLongLived = ({ first, last }: Slot) => Number(last - first > SHORT_LIFE)
  // Short-lived values first, so that they take turns in memory that is in the cache. Then large ones: small ones fill the holes.
  const ordered = [...new Set(slots.values())].sort((a, b) => isLongLived(a) - isLongLived(b) || b.bytes - a.bytes)
  const placed: Slot[] = [] // by address
  for (const slot of ordered) {
    for (const { start, bytes, first, last } of placed) {
      if (first > slot.last || slot.first > last) continue
      if (slot.start + slot.bytes <= start) break
      slot.start = Math.max(slot.start, start + bytes)
    }
    placed.splice(placed.findLastIndex(({ start }) => start <= slot.start) + 1, 0, slot)
  }
  const scratch = placed.reduce((end, { start, bytes }) => Math.max(end, start + bytes), 0)
  return {
    addresses: new Map([...slots].map(([value, { start }]) => [value, start])),
    firstUses: new Map([...slots].map(([value, { first }]) => [value, first])),
    scratch,
    bytes: scratch + Math.max(...parts.map(({ loop }) => loop?.scratchBytes ?? 0)),
  }
}

function slotsOf(graph: Graph, parts: readonly Segment[]): Map<Value, Slot> {
  const outputs = new Set([...graph.outputs.values()].map(owner))
  const inLoops = new Set(parts.flatMap(({ loop, reads, writes }) => (loop ? [...reads, ...writes] : [])))
  const slots = new Map<Value, Slot>()
  for (const [at, { reads, writes, loop }] of parts.entries()) {
    if (loop?.inPlace) slots.set(writes[0]!, slots.get(reads[0]!)!)
    for (const value of [...reads, ...writes]) {
      if ((isGiven(value) || outputs.has(value)) && !inLoops.has(value)) continue
      const slot = slots.get(value) ?? { start: 0, bytes: 0, first: at, last: at }
      slot.bytes = Math.max(slot.bytes, CACHE_LINE * Math.ceil(bytesOf(value) / CACHE_LINE) + GAP)
      slot.last = at
      slots.set(value, slot)
    }
  }
  return slots
}
