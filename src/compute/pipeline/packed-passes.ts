import { sum } from 'd3-array'
import { MurmurError } from '../../core/errors.ts'
import { MOST_SPANS, type PassPacking } from '../../core/model/shard-host.ts'
import type { Sequence } from '../data/examples/example.ts'
import { sharedPrefix } from '../data/examples/pack-examples.ts'
import type { Batch } from '../engine/engine.ts'

/** The tokens that a stage can always compute at once, however short the run's context. */
const LEAST_CAPACITY = 512

/** The largest batch whose passes need no more room than a stage computes at once. */
const SMALL_BATCH = 8

/** The most that repeating a shared prompt in each pass may add to the rows of a batch. */
const PROMPT_SHARE = 0.5

/** The bounds of a pass. They follow from the run's settings alone, so that every stage has room for it. */
export interface PassLimits {
  /** The most tokens of an example. */
  context: number
  /** The most examples. */
  examples: number
  /** The most tokens that a stage computes at once, and that go to the head. */
  capacity: number
  /** The most rows that travel. Stages compute a pass beyond `capacity` in pieces. */
  rows: number
}

/** A piece of a batch that makes its way through the stages of a pipeline. */
export interface MicroBatch {
  /** The tensor `inputs`, and what the head needs. */
  batch: Batch
  /** This pass's share of the batch's loss. */
  share: number
  packing?: PassPacking
}

export function passLimits(context: number, batch: number): PassLimits {
  const capacity = Math.max(context, Math.min(LEAST_CAPACITY, Math.ceil(batch / 2) * context))
  return { context, examples: batch, capacity, rows: batch > SMALL_BATCH ? 2 * capacity : capacity }
}

export const rowsOf = ({ prefix, sizes }: PassPacking): number => prefix + sum(sizes)

/** Returns the rows of a pass that go to the head, ascending. */
export const headRows = ({ spans }: PassPacking): number[] =>
  spans.flatMap(([start, end]) => Array.from({ length: end - start }, (_, i) => start + i))

/**
 * Checks the packing that came with a pass.
 * @throws MurmurError `MESSAGE_INVALID` unless it describes exactly `rows` rows, for which a stage has room
 */
export function requirePacking(
  packing: PassPacking | undefined,
  rows: number,
  limits: PassLimits,
): asserts packing is PassPacking {
  if (packing && rowsOf(packing) === rows) {
    const { prefix, sizes, spans } = packing
    const longest = prefix + Math.max(...sizes)
    const isOrdered = spans.every(([start, end], i) => start >= (spans[i - 1]?.[1] ?? 0) && start < end && end <= rows)
    if (isOrdered && longest <= limits.context && sizes.length <= limits.examples && rows <= limits.rows) return
  }
  const message = `Expected a pass of at most ${limits.examples} examples, with ${limits.context} tokens each and ${limits.rows} together`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message })
}

/**
 * Divides examples into passes of about equal size, each one row without padding. Examples of similar length share a
 * pass. Every pass repeats the prompt that all examples share, so a long prompt makes the passes fewer and larger.
 * @param tokens the most tokens that a pass should have, besides that prompt
 */
export function packPasses(examples: readonly Sequence[], tokens: number, limits: PassLimits): MicroBatch[] {
  const prefix = examples.length > 1 ? sharedPrefix(examples) : 0
  const sizeOf = (example: Sequence): number => example.tokens.length - 1 - prefix
  const fits = (group: readonly Sequence[]): boolean =>
    group.length <= limits.examples &&
    prefix + sum(group.map(sizeOf)) <= limits.rows &&
    sum(group.map(({ trained }) => trained.filter(Boolean).length)) <= limits.capacity &&
    // PyTorch pads every example to the longest.
    group.length * sizeOf(group[0]!) <= 2 * limits.rows
  const all = sum(examples.map(sizeOf))
  const count = Math.max(1, Math.min(Math.ceil(all / tokens), Math.floor((PROMPT_SHARE * all) / prefix)))
  const groups: Sequence[][] = []
  let packed = 0
  for (const example of examples.toSorted((a, b) => sizeOf(b) - sizeOf(a))) {
    const last = groups.at(-1)
    const isShort = packed + sizeOf(example) / 2 <= (groups.length * all) / count
    if (last && isShort && fits([...last, example])) last.push(example)
    else groups.push([example])
    packed += sizeOf(example)
  }
  const passes = groups.map(passOf).filter(({ trained }) => trained > 0)
  const trained = sum(passes.map(pass => pass.trained))
  return passes.map(({ batch, packing, ...pass }) => ({ batch, packing, share: pass.trained / trained }))
}

/** Packs a group of examples into one pass. The batch's `rows` are indices into the rows that the head is sent. */
function passOf(group: readonly Sequence[]): { batch: Batch; packing: PassPacking; trained: number } {
  const prefix = group.length > 1 ? sharedPrefix(group) : 0
  const inputs = group[0]!.tokens.slice(0, prefix)
  const targets: number[] = []
  const rows: number[] = []
  let spans: [number, number][] = []
  for (const { tokens, trained } of group) {
    for (let at = prefix; at < tokens.length - 1; at++) {
      const row = inputs.push(tokens[at]!) - 1
      if (!trained[at + 1]) continue
      targets.push(tokens[at + 1]!)
      rows.push(row)
      if (spans.at(-1)?.[1] === row) spans.at(-1)![1]++
      else spans.push([row, row + 1])
    }
  }
  // With more spans than a call can list, the untrained rows between them travel too.
  const isListed = spans.length <= MOST_SPANS
  if (!isListed) spans = [[rows[0]!, rows.at(-1)! + 1]]
  return {
    batch: {
      inputs: Int32Array.from(inputs),
      rows: Int32Array.from(rows, (row, i) => (isListed ? i : row - rows[0]!)),
      targets: Int32Array.from(targets),
    },
    packing: { prefix, sizes: group.map(({ tokens }) => tokens.length - 1 - prefix), spans },
    trained: targets.length,
  }
}
