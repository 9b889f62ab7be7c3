import type { Cost, CostEvent, EnergySource } from '../../core/events/telemetry.ts'

/** What cost events add up to, of one peer or of several. */
export interface CostTotals {
  readonly tokens: number
  readonly bytes: number
  readonly cpuSeconds: number
  readonly joules: number
  /** The number of tokens whose energy is known: the others must not make a token look cheaper. */
  readonly meteredTokens: number
  readonly sources: readonly EnergySource[]
}

export const noCost: CostTotals = { tokens: 0, bytes: 0, cpuSeconds: 0, joules: 0, meteredTokens: 0, sources: [] }

export function addCost(totals: CostTotals, { energy, ...spent }: CostEvent): CostTotals {
  return sumCosts(totals, { ...noCost, ...spent, ...energy, meteredTokens: energy ? spent.tokens : 0 })
}

export function sumCosts(a: CostTotals, b: CostTotals): CostTotals {
  return {
    tokens: a.tokens + b.tokens,
    bytes: a.bytes + b.bytes,
    cpuSeconds: a.cpuSeconds + b.cpuSeconds,
    joules: a.joules + b.joules,
    meteredTokens: a.meteredTokens + b.meteredTokens,
    sources: [...new Set([...a.sources, ...b.sources])].sort(),
  }
}

/** Returns the totals with their costs per token; null if nothing was measured. */
export function costOf({ tokens, bytes, cpuSeconds, joules, meteredTokens, sources }: CostTotals): Cost | null {
  if (cpuSeconds === 0) return null
  const per = (amount: number, count: number): number | null => (count > 0 ? amount / count : null)
  return {
    tokens,
    cpuSeconds,
    cpuSecondsPerToken: per(cpuSeconds, tokens),
    bytesPerToken: per(bytes, tokens),
    ...(sources.length > 0 && {
      energy: { joules, joulesPerToken: per(joules, meteredTokens), sources, estimated: sources.includes('estimate') },
    }),
  }
}
