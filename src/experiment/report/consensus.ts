import type { CellRecord } from '../cell-record.ts'
import { type Estimate, estimate } from '../statistics/estimate.ts'
import type { Censored } from '../statistics/ratio.ts'
import type { GroupResult } from './analysis.ts'
import type { ArmResult } from './arm-result.ts'

/** Share of the initial consensus distance below which peers have reached consensus. */
export const CONSENSUS = 1e-9

/** How fast the peers of an arm without training reach consensus. */
export interface Consensus {
  /**
   * The first averaging round after which less than `CONSENSUS` of the distance remains, by seed; censored at the last.
   */
  readonly rounds: ReadonlyMap<number, Censored>
  /** Share of the distance that remains after a round: geometric mean over the rounds until consensus, then mean over seeds. */
  readonly contraction: Estimate | undefined
}

/** Whether the cells of a group mix vectors without training. A second then stands for an averaging round. */
export function mixesAlone({ arms }: Pick<GroupResult, 'arms'>): boolean {
  const cells = arms.flatMap(arm => [...arm.complete.values()])
  return cells.length > 0 && cells.every(({ samples }) => samples.every(isUntrained))
}

function isUntrained({ tokens, lossMean }: CellRecord['samples'][number]): boolean {
  return tokens === 0 && !Number.isFinite(lossMean)
}

export function consensusOf({ complete }: ArmResult): Consensus {
  const cells = [...complete]
  return {
    rounds: new Map(cells.map(([seed, cell]) => [seed, roundsOf(cell)])),
    contraction: estimate(cells.map(([, cell]) => contractionOf(cell))),
  }
}

function roundsOf({ samples }: CellRecord): Censored {
  const reached = samples.find(sample => sample.relativeConsensusDistance < CONSENSUS)
  return { value: (reached ?? samples.at(-1)!).time, censored: reached === undefined }
}

/**
 * Returns the share of the distance that an averaging round leaves. It ignores rounds after consensus, whose distances
 * are rounding errors.
 */
function contractionOf({ samples }: CellRecord): number {
  const last = samples.findLast(sample => sample.relativeConsensusDistance >= CONSENSUS)
  return last && last.time > 0 ? last.relativeConsensusDistance ** (1 / last.time) : 0
}

/**
 * Returns the rounds to consensus as a mean over seeds, which is censored if one of them is. Undefined without seeds.
 */
export function meanRounds({ rounds }: Consensus): Censored | undefined {
  const all = [...rounds.values()]
  const found = estimate(all.map(({ value }) => value))
  return found && { value: found.mean, censored: all.some(({ censored }) => censored) }
}
