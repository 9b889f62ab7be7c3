import { MurmurError } from '../../core/errors.ts'
import { MOST_SPANS, type PassPacking } from '../../core/stage-host.ts'
import type { Example } from '../data/examples/encode-conversation.ts'
import { sharedPrefix } from '../data/examples/pack-examples.ts'
import type { Batch } from '../engine/engine.ts'

/**
 * Limits on the tokens of a pass with several examples, padding included: `least` is always allowed, and `most` is
 * never exceeded.
 */
const PACKED = { least: 512, most: 1024 }

/** A piece of a batch that makes its way through the stages of a pipeline. */
export interface MicroBatch {
  /** The tensor `inputs`, and what the head needs. */
  batch: Batch
  /** This pass's share of the batch's loss. */
  share: number
  packing?: PassPacking
}

/**
 * Returns the most tokens of a pass. This follows from the run's settings alone, so that every stage has room for them.
 */
export const passCapacity = (context: number, batch: number): number =>
  Math.max(context, Math.min(PACKED.least, Math.ceil(batch / 2) * context))

/**
 * Returns whether examples fit into one pass. PyTorch pads every example of a pass to the longest, and the built-in
 * engine needs a mask for all pairs of tokens.
 */
const fits = (examples: number, longest: number, capacity: number): boolean =>
  examples * longest <= (examples === 1 ? capacity : Math.min(capacity, PACKED.most))

const total = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0)

export const rowsOf = ({ prefix, sizes }: PassPacking): number => prefix + total(sizes)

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
  capacity: number,
  context: number,
): asserts packing is PassPacking {
  if (packing && rowsOf(packing) === rows) {
    const { prefix, sizes, spans } = packing
    const longest = prefix + Math.max(...sizes)
    const isOrdered = spans.every(([start, end], i) => start >= (spans[i - 1]?.[1] ?? 0) && start < end && end <= rows)
    if (isOrdered && longest <= context && fits(sizes.length, longest, capacity)) return
  }
  const message = `Expected a pass of examples with at most ${context} tokens each and ${capacity} together`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message })
}

/**
 * Divides examples into passes of about equal size, each one row without padding. Examples of similar length share a
 * pass.
 * @param tokens the most tokens that a pass should have
 */
export function packPasses(examples: readonly Example[], tokens: number, capacity: number): MicroBatch[] {
  const sizeOf = (example: Example): number => example.tokens.length - 1
  const all = total(examples.map(sizeOf))
  const even = all / Math.ceil(all / tokens)
  const groups: Example[][] = []
  for (const example of examples.toSorted((a, b) => sizeOf(b) - sizeOf(a))) {
    const last = groups.at(-1)
    const hasRoom = last && fits(last.length + 1, sizeOf(last[0]!), capacity)
    if (hasRoom && total(last.map(sizeOf)) + sizeOf(example) / 2 <= even) last.push(example)
    else groups.push([example])
  }
  const passes = groups.map(passOf).filter(({ trained }) => trained > 0)
  const trained = total(passes.map(pass => pass.trained))
  return passes.map(({ batch, packing, ...pass }) => ({ batch, packing, share: pass.trained / trained }))
}

/** Packs a group of examples into one pass. The batch's `rows` are indices into the rows that the head is sent. */
function passOf(group: readonly Example[]): { batch: Batch; packing: PassPacking; trained: number } {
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
