import { MurmurError } from '../../core/errors.ts'
import type { CellRecord, CellSummary, Sampled } from '../cell-record.ts'
import { LOSS, reaches, samplesFor, scoreIn, type Target } from '../score.ts'

/** The result of a cell, without its name and without anything that depends on the machine. */
export interface CellOutcome
  extends Pick<
    CellRecord,
    'status' | 'reason' | 'samples' | 'beforeFinalMean' | 'differentModels' | 'data' | 'scored' | 'start'
  > {
  summary: Omit<CellRecord['summary'], 'wallSeconds'>
}

/** The summary of a cell without training. */
export const untrained: CellOutcome['summary'] = {
  staleness: { counts: [], total: 0, max: 0 },
  idleShare: 0,
  exchanges: { tried: 0, ok: 0, failed: {} },
  bytesPerPeerPerStep: 0,
  bytesPerToken: 0,
}

/** Errors of one arm: they are reported, and the other arms continue. */
const IMPOSSIBLE: ReadonlySet<MurmurError['code']> = new Set(['TOPOLOGY_IMPOSSIBLE', 'STALLED', 'VALUES_INVALID'])

/** The outcome of a cell that failed. Rethrows errors that would make every cell fail, such as missing data. */
export function failedOutcome(error: unknown): CellOutcome {
  if (!(error instanceof MurmurError) || !IMPOSSIBLE.has(error.code)) throw error
  return {
    status: 'failed',
    reason: error.message,
    samples: [],
    summary: untrained,
  }
}

/** Whether and when a cell reached its target, from its samples: part of its summary, and its status. */
export function judgeTarget(
  cell: Sampled,
  { target, targetScore: score = LOSS }: Target,
): { status: Extract<CellRecord['status'], 'finished' | 'censored'>; summary: Pick<CellSummary, 'target'> } {
  if (target === undefined) return { status: 'finished', summary: {} }
  const first = samplesFor(cell, score).find(sample => reaches(scoreIn(sample, score), target, score))
  const goal = score.name === LOSS.name ? { loss: target } : { metric: { name: score.name, value: target } }
  const rounds = first?.rounds === undefined ? {} : { rounds: first.rounds }
  const reached = first && { tokens: first.tokens, time: first.time, bytes: first.bytes, ...rounds }
  return {
    status: reached ? 'finished' : 'censored',
    summary: { target: { ...goal, ...(reached && { reached }) } },
  }
}

/** Marks a cell whose sites ended with more than one model. */
export const withModels = (count: number): Pick<CellOutcome, 'differentModels'> =>
  count > 1 ? { differentModels: count } : {}
