import type { MissingSite, NamedSite, RunResult } from '../../core/telemetry.ts'

const MOST_NAMED = 8

export const REASONS: Record<MissingSite['reason'], string> = {
  absent: 'was away towards the end',
  differs: 'was left out because it trained differently',
  late: 'joined too late to count',
  slow: 'fell too far behind',
  'stopped-early': 'finished long before the others',
  'not-averaged': 'could not average with the others',
  apart: 'was cut off from other sites',
  left: 'left the run',
  removed: 'was removed',
}

/** "a, b and 3 more" */
export function namesText(sites: readonly Pick<NamedSite, 'name'>[]): string {
  const names = sites.slice(0, MOST_NAMED).map(({ name }) => name)
  return names.join(', ') + (sites.length > MOST_NAMED ? ` and ${sites.length - MOST_NAMED} more` : '')
}

/** "lab-b (joined too late to count)" */
export const missingText = (missing: readonly MissingSite[]): string =>
  namesText(missing.map(({ name, reason }) => ({ name: `${name} (${REASONS[reason]})` })))

export function resultLines({ model, sharedWith, notSharedWith, missing, remedy, refusedMean }: RunResult): string[] {
  return [
    `model ${model.slice(0, 16)}, ${sharedWith.length > 0 ? `shared with ${namesText(sharedWith)}` : 'at this site only'}`,
    notSharedWith.length > 0 && `not shared with ${namesText(notSharedWith)}`,
    missing.length > 0 && `missing from the model: ${missingText(missing)}`,
    refusedMean && `the refused mean is in ${refusedMean}`,
    remedy,
  ].filter(line => typeof line === 'string')
}
