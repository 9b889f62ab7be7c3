import { type EnrolledSite, readMetSites, SEEN_MS } from '../../peer/rounds/enrolled-sites.ts'
import { isEnrolled } from '../../peer/rounds/enrolment.ts'
import { readService } from '../../peer/rounds/in-service.ts'
import { type SiteState, stateText } from '../../peer/rounds/site-state.ts'
import { objectionsTo, objectionText, readTerms } from '../../peer/rounds/terms.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { currentRound, type StoredRound, storedRounds } from '../../run/checkpoint/stored-rounds.ts'
import { readReport } from '../../run/records/report-files.ts'
import type { ReportTable } from '../../run/records/report-table.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { formatLoss } from '../format.ts'

interface RoundSummary {
  round: number
  run: string
  /** The hash of the round's model, or null until the round has finished. */
  model: string | null
  learningRate: number | null
  secure: boolean
  trial: boolean
  /** Whether the next round starts from this round's model. */
  current: boolean
  inService: boolean
  /** The scores with which the model failed this site's check, if it did. */
  failed: string | null
  /** Validation losses, each on that site's own data. */
  sites: { name: string; before: number | null; after: number | null }[]
}

interface Member {
  name: string
  peer: string
  /** When the site was last heard, in milliseconds since the Unix epoch. */
  seenAt: number
  /** Whether the site could not be reached, so that its state may be old. */
  away: boolean
  /** The site's last state, or null if it has not been heard since this directory was upgraded. */
  state: SiteState | null
  finished: { round: number; model: string } | null
}

/** What `murmur status --json` adds for a directory with rounds. */
export interface RoundsView {
  rounds: RoundSummary[]
  /** The other enrolled sites that this one has met. */
  members: Member[]
  /** Settings that this site has not accepted. */
  refused: string[]
}

/** The most sites that get a column of losses, which is as many as a terminal has room for. */
const MOST_SITES = 8

/**
 * Reads a directory's rounds and enrolled sites, for `murmur status` and the dashboard.
 * @param reached the sites that answer at present, if they were asked
 * @returns undefined unless the directory has several rounds, an enrolment or refused settings
 */
export async function readRoundsView(root: string, reached?: readonly string[]): Promise<RoundsView | undefined> {
  const paths = runPaths(root)
  const kept = await storedRounds(root)
  const { accepted, refused } = await readTerms(root)
  if (kept.length < 2 && !isEnrolled(paths) && !refused) return undefined
  const current = await currentRound(root)
  const service = await readService(root)
  const summaryOf = async ({ round, run, model, directory, specification }: StoredRound): Promise<RoundSummary> => ({
    round,
    run,
    model: model ?? null,
    learningRate: specification.model.kind === 'external' ? null : specification.optimizer.learningRate,
    secure: Boolean(runFeatures(specification).secure),
    trial: Boolean(specification.origin?.trial),
    current: directory === current?.directory,
    inService: model !== undefined && model === service?.serving,
    failed: service?.failed.find(each => each.model === model)?.reason ?? null,
    // A damaged report only leaves its round without losses; `murmur report` says what is wrong.
    sites: ((await readReport(directory).catch(() => undefined))?.sites ?? []).map(({ name, before, after }) => ({
      name,
      before: before?.loss ?? null,
      after: after?.loss ?? null,
    })),
  })
  const memberOf = ({ name, peer, seenAt, state, finished }: EnrolledSite): Member => ({
    name,
    peer,
    seenAt,
    away: reached ? !reached.includes(peer) : Date.now() - seenAt > 1.5 * SEEN_MS,
    // A member that exits when its round ends sends no later state, so "training" a finished round counts as ready.
    state:
      state?.kind === 'training' && kept.some(({ run, model }) => model && run === state.run)
        ? { kind: 'ready' }
        : (state ?? null),
    finished: finished ? { round: finished.round, model: finished.model } : null,
  })
  return {
    rounds: await Promise.all(kept.map(summaryOf)),
    members: (await readMetSites(paths)).map(memberOf),
    refused: accepted && refused ? objectionsTo(accepted, refused, isEnrolled(paths)).map(objectionText) : [],
  }
}

/** Returns the table of rounds, which the terminal and the dashboard share. */
export function roundsTable({ rounds, members, refused }: RoundsView): ReportTable {
  const latest = rounds.toReversed()
  const all = [...new Set(latest.flatMap(({ sites }) => sites.map(({ name }) => name)))]
  const names = all.slice(0, MOST_SITES).sort()
  const lossOf = ({ sites }: RoundSummary, name: string): string => {
    const site = sites.find(each => each.name === name)
    return site ? [site.before, site.after].map(loss => (loss === null ? '?' : formatLoss(loss))).join(' -> ') : '-'
  }
  const stateOf = ({ model, trial, current, inService, failed }: RoundSummary): string =>
    [
      !model && 'unfinished',
      trial && 'trial',
      current && 'current',
      inService && 'in service',
      failed && 'failed check',
    ]
      .filter(Boolean)
      .join(', ')
  return {
    titles: ['round', 'model', 'state', 'masked', 'rate', ...names.map(name => `loss at ${name}`)],
    rows: latest.map(each => [
      String(each.round),
      each.model?.slice(0, 12) ?? '-',
      stateOf(each) || '-',
      each.secure ? 'yes' : 'no',
      String(each.learningRate ?? '-'),
      ...names.map(name => lossOf(each, name)),
    ]),
    notes: [
      ...members.map(memberText).sort(),
      ...(all.length > names.length ? [`\`murmur status --json\` has ${all.length - names.length} more sites.`] : []),
      ...latest.flatMap(({ round, failed }) => (failed ? `Round ${round} failed this site's check: ${failed}.` : [])),
      ...refused.map(text => `This site has refused ${text}; \`murmur accept\` agrees.`),
    ],
  }
}

function memberText({ name, seenAt, away, state, finished }: Member): string {
  const result = finished ? ` It finished round ${finished.round} with model ${finished.model.slice(0, 12)}.` : ''
  if (state && (!away || state.kind === 'left')) return `${name} ${stateText(state)}.${result}`
  const problem = state && state.kind !== 'ready' && state.kind !== 'training' ? `, and ${stateText(state)}` : ''
  return `${name} was last heard on ${new Date(seenAt).toISOString().slice(0, 16).replace('T', ' at ')} UTC${problem}.${result}`
}
