import { MurmurError } from '../../core/errors.ts'
import { ancestorsAfter, lineageAfter } from '../checkpoint/ancestors.ts'
import type { StoredRound } from '../checkpoint/stored-rounds.ts'
import { changesOf, type PlacedRun, requireContinuable, type Successor } from '../checkpoint/successor.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { confirmStart, runAskedFor } from './confirm-start.ts'
import { confirmGoingOn, decideRound, decideStartOver, isSpent, type NextRound } from './decide-round.ts'
import type { DirectoryContents, StartRequest } from './read-directory.ts'

// The second step of opening a run. It touches no file, so a question or refusal leaves the directory as it was.

/** What a start does, with the run that it trains and that run's directory. */
export type Opening =
  | (PlacedRun & { kind: 'new' })
  | (PlacedRun & { kind: 'resume'; continuedBy: Successor | undefined })
  | Extension
  | NextRound

/** A run with other settings, which goes on from the last one's state in a directory of its own. */
export interface Extension extends PlacedRun {
  kind: 'extend'
  last: StoredRound
}

/** @throws MurmurError `ANSWER_NEEDED` for a question; `RUN_MISMATCH` or `USAGE` for a refusal */
export function decideOpening(contents: DirectoryContents, request: StartRequest): Opening {
  const anew = decideStartOver(contents, request)
  if (anew) return anew
  confirmStart(contents, request)
  const round = decideRound(contents, request)
  if (round) return round
  requireSameWeights(contents)
  const { attempt, weights, trial, nextRound } = request
  const { round: _, ...asked } = request.asked // only a next round changes it
  const same = runAskedFor(contents, asked)
  // A first run that has not trained yet can still become a trial, or cease to be one.
  const changesKind =
    (trial || nextRound) && !same?.checkpoint && Boolean(same?.specification.origin?.trial) !== Boolean(trial)
  if (same && !changesKind) {
    const { directory, specification } = same
    const next = contents.runs.findLast(({ specification }) => specification.parent === same.run)
    const continuedBy = next && { directory: next.directory, changes: changesOf(specification, next.specification) }
    return { kind: 'resume', directory, specification, continuedBy }
  }
  const last = contents.runs.at(-1)
  if (last?.checkpoint) {
    requireContinuable(last, changesOf(last.specification, asked))
    confirmGoingOn(last, contents, request)
    return extend(last, asked, contents, attempt)
  }
  // A first run from given weights gets another id than one with the same settings from random weights.
  const origin = { ...(attempt && weights && !last ? { attempt } : asked.origin), ...(trial && { trial }) }
  const specification = Object.keys(origin).length > 0 ? { ...asked, origin } : asked
  return { kind: 'new', directory: last?.directory ?? contents.path, specification }
}

/** Refuses `--weights` that a stored run would ignore. */
function requireSameWeights({ path: root, foreignWeights }: DirectoryContents): void {
  if (!foreignWeights?.beganOtherwise) return
  const { path } = foreignWeights
  const message = `The run in ${root} did not begin with ${path}: leave out --weights to go on with it, or start from these weights in another --directory`
  throw new MurmurError({ code: 'USAGE', message, details: { path } })
}

function extend(
  last: StoredRound,
  asked: RunSpecification,
  { next, progress }: DirectoryContents,
  attempt: string | undefined,
): Extension {
  if (progress) requireUnfinished(last, progress, asked)
  const { round, origin: before } = last.specification
  const origin = {
    ...(attempt && { attempt, ...(before?.trial && { trial: before.trial }) }),
    ...(before?.descent && { descent: ancestorsAfter(last.specification, last.specification) }),
    ...(before?.siteExpert && { siteExpert: true }),
  }
  const named = Object.keys(origin).length > 0 && { origin: { ...(!attempt && asked.origin), ...origin } }
  const specification = { ...asked, ...lineageAfter(last.specification, round), ...named }
  return { kind: 'extend', directory: next, specification, last }
}

/** @throws MurmurError `RUN_MISMATCH` if nothing is left to train */
function requireUnfinished(
  { directory, run, round }: StoredRound,
  progress: { steps: number; tokens: number },
  asked: RunSpecification,
): void {
  if (!isSpent(progress, asked)) return
  const unit = asked.tokens === undefined ? 'steps' : 'tokens'
  const { [unit]: wanted = Infinity } = asked
  const done = progress[unit]
  throw new MurmurError({
    code: 'RUN_MISMATCH',
    message: `Run ${run} in ${directory} has finished ${done} ${unit}, and the changed settings ask for ${wanted}: pass more --${unit} to continue it, --round ${round + 1} to train its result with a full budget, or --start-over to begin again`,
    details: { path: directory, run, [unit]: wanted, done },
  })
}
