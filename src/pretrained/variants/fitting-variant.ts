import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import type { Family, Variant } from './family-file.ts'

/** The share of the free memory that a variant may take. The rest is for other programs, and for what grows. */
const SHARE = 0.8

/** What a device has for a model. */
export interface Room {
  /** Free memory, in bytes. */
  free: number
  /** Tokens for which there must be keys and values. */
  tokens: number
}

/** Bytes that a variant needs to write so many tokens. */
export const memoryFor = ({ memory }: Variant, { tokens }: Pick<Room, 'tokens'>): number =>
  memory.model + tokens * memory.token

/** The free bytes with which the smallest variant fits. */
export const leastRoom = ({ variants }: Family, tokens: number): number =>
  Math.ceil(Math.min(...variants.map(variant => memoryFor(variant, { tokens }))) / SHARE) + 1

/** The variants that fit 80% of the free memory, the largest first. @throws MurmurError `USAGE` saying by how much the smallest is too large */
export function fittingVariants({ variants }: Family, room: Room): Variant[] {
  const sorted = variants.toSorted((a, b) => b.parameters - a.parameters)
  const fitting = sorted.filter(variant => memoryFor(variant, room) <= SHARE * room.free)
  if (fitting.length > 0) return fitting
  const smallest = sorted.at(-1)!
  const needed = memoryFor(smallest, room)
  const missing = prettyBytes(Math.ceil(needed - SHARE * room.free))
  throw new MurmurError({
    code: 'USAGE',
    message: `No variant fits: the smallest, ${smallest.name}, needs ${prettyBytes(needed)} for ${room.tokens} tokens, ${missing} more than 80% of the free ${prettyBytes(room.free)}`,
    details: { variant: smallest.name, needed, free: room.free },
  })
}

/**
 * The largest variant that is as fast as wanted on this device. Its speed is measured, as the family's own is that of another machine; from
 * the first measurement on, the family's ratios tell which one to try next.
 * @param latency most milliseconds per token
 * @param measure milliseconds per token of a variant, here and now
 * @throws MurmurError `USAGE` saying how long the fastest takes
 */
export async function fastVariant(
  fitting: readonly Variant[],
  latency: number,
  measure: (variant: Variant) => Promise<number>,
): Promise<{ variant: Variant; milliseconds: number }> {
  let [variant, ...smaller] = fitting
  for (;;) {
    const milliseconds = await measure(variant!)
    if (milliseconds <= latency) return { variant: variant!, milliseconds }
    const predicted = ({ tokensPerSecond }: Variant) => (milliseconds * variant!.tokensPerSecond) / tokensPerSecond
    const next = smaller.findIndex(each => predicted(each) <= latency)
    if (next < 0) throw tooSlow(latency, Math.min(milliseconds, ...smaller.map(predicted)))
    variant = smaller[next]
    smaller = smaller.slice(next + 1)
  }
}

function tooSlow(latency: number, fastest: number): MurmurError {
  const message = `No variant that fits takes at most ${latency} ms per token: the fastest takes about ${fastest.toPrecision(3)} ms on this device`
  return new MurmurError({ code: 'USAGE', message, details: { latency, fastest } })
}
