import type { ShardResult } from '../../core/events/run-report.ts'
import type { MissingSite, NamedSite, RunResult } from '../../core/events/telemetry.ts'

const MOST_NAMED = 8

export const REASONS: Record<MissingSite['reason'], string> = {
  absent: 'was away for too long',
  differs: 'was left out because it trained differently',
  late: 'joined too late to count',
  slow: 'fell too far behind',
  'stopped-early': 'finished long before the others',
  'not-averaged': 'could not average enough with the others',
  apart: 'was cut off from other sites',
  left: 'left the run',
  removed: 'was removed',
}

/** Whether a site is missing from the model although nobody decided so. */
export const isLost = ({ reason }: Pick<MissingSite, 'reason'>): boolean => reason !== 'left' && reason !== 'removed'

/** Lists names, as in "a, b and 3 more". */
export function namesText(sites: readonly Pick<NamedSite, 'name'>[], most = MOST_NAMED): string {
  const names = sites.slice(0, most).map(({ name }) => name)
  return names.join(', ') + (sites.length > most ? ` and ${sites.length - most} more` : '')
}

/** Lists missing sites with their reasons, as in "lab-b (joined too late to count)". */
export const missingText = (missing: readonly MissingSite[]): string =>
  namesText(missing.map(({ name, reason }) => ({ name: `${name} (${REASONS[reason]})` })))

/**
 * Returns what a reader of a split model's results must know: a sentence for the shards that it lacks, and one for
 * those that were reset.
 */
export function shardNotes(shards: readonly ShardResult[] = []): string[] {
  const lacking = shards
    .filter(({ hash }) => hash === null)
    .map(({ name, host, steps }) => ({ name: host ? `${name} (last at ${host.name}, step ${steps})` : name }))
  const reset = shards
    .filter(({ version }) => version > 0)
    .map(({ name, steps }) => ({ name: `${name} (${steps} steps since)` }))
  return [
    lacking.length > 0 && `The model is incomplete: it lacks ${namesText(lacking)}.`,
    reset.length > 0 && `The organizer reset ${namesText(reset)}.`,
  ].filter(line => typeof line === 'string')
}

export function resultLines({
  model,
  shards,
  sharedWith,
  notSharedWith,
  missing,
  remedy,
  refusedMean,
}: RunResult): string[] {
  return [
    `model ${model.slice(0, 16)}, ${sharedWith.length > 0 ? `shared with ${namesText(sharedWith)}` : 'at this site only'}`,
    ...shardNotes(shards),
    notSharedWith.length > 0 && `not shared with ${namesText(notSharedWith)}`,
    missing.length > 0 && `missing from the model: ${missingText(missing)}`,
    refusedMean && `the refused mean is in ${refusedMean}`,
    remedy,
  ].filter(line => typeof line === 'string')
}
