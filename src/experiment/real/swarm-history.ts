import { isErrorCode } from '../../core/errors.ts'
import type { Recorded } from '../../core/events/telemetry.ts'
import { readEvents } from '../../run/records/read-events.ts'
import type { CellSample } from '../cell-record.ts'
import { CellTotals } from '../cells/cell-totals.ts'
import { TrainingLosses } from '../cells/training-losses.ts'

interface MadeStep {
  site: number
  /** The site's step counter afterwards, which a restart or another site's model may have moved. */
  step: number
  /** When it ended. */
  ms: number
  loss: number
}

/** Steps and traffic of a real run over time. Times in milliseconds since the first peer began to train. */
export interface SwarmHistory {
  readonly ledger: CellTotals
  /** The steps of all peers, in the order of time. */
  readonly steps: readonly MadeStep[]
  /** Milliseconds for which peers trained, summed over the peers. */
  readonly upMs: number
  /** When the first peer began to train, in the time of the events. */
  readonly began: number
  /** Bytes that all peers had sent in exchanges by then, without heartbeats. */
  bytesUntil(ms: number): number
}

/**
 * Adds up the event logs of a swarm's peers.
 * @param tokensPerStep the tokens that one step predicts
 * @throws MurmurError `STORAGE_FAILED`; the signal's reason
 */
export async function readSwarmHistory(
  logs: readonly string[],
  tokensPerStep: number,
  signal?: AbortSignal,
): Promise<SwarmHistory> {
  const ledger = new CellTotals(tokensPerStep)
  const steps: MadeStep[] = []
  const sent: { at: number; bytes: number }[] = []
  const begun: number[] = []
  let upMs = 0
  for (const [site, log] of logs.entries()) {
    let began: number | undefined
    let last: number | undefined
    const endLife = (): void => {
      if (began !== undefined) begun.push(began)
      if (began !== undefined && last !== undefined) upMs += last - began
      began = last = undefined
    }
    for await (const event of eventsOf(log, signal)) {
      ledger.record(event, true, log)
      if (event.type === 'state' && event.state === 'starting') endLife()
      else if (event.type === 'state' && event.state === 'training') began ??= event.time
      else if (event.type === 'step') {
        steps.push({ site, step: event.step, ms: event.time, loss: event.loss })
        last = event.time
      } else if (event.type === 'exchange') sent.push({ at: event.time, bytes: event.bytesSent })
    }
    endLife()
  }
  const first = begun.length > 0 ? Math.min(...begun) : 0
  const since = (time: number) => Math.max(0, time - first)
  return {
    ledger,
    steps: steps.map(step => ({ ...step, ms: since(step.ms) })).sort((a, b) => a.ms - b.ms),
    upMs,
    began: first,
    bytesUntil: ms => sent.reduce((sum, { at, bytes }) => sum + (since(at) <= ms ? bytes : 0), 0),
  }
}

/** Adds to each sample the losses of the steps since the one before. */
export function withTrainingLosses(samples: readonly CellSample[], { steps }: SwarmHistory): CellSample[] {
  const losses = new TrainingLosses()
  return samples.map((sample, i) => {
    for (const { site, ms, loss } of steps)
      if (ms / 1000 > (samples[i - 1]?.time ?? 0) && ms / 1000 <= sample.time) losses.add(site, loss)
    return losses.take()(sample)
  })
}

/** Yields a log's events. There are none for a peer that ended before it wrote a log. */
export async function* eventsOf(log: string, signal?: AbortSignal): AsyncGenerator<Recorded> {
  try {
    yield* readEvents(log, signal)
  } catch (error) {
    if (!isErrorCode(error, 'STORAGE_FAILED') || error.details.cause !== 'ENOENT') throw error
  }
}
