import { existsSync } from 'node:fs'
import { isErrorCode, MurmurError, messageOf, usage } from '../../core/errors.ts'
import { isEnrolled } from '../../peer/rounds/enrolment.ts'
import { readService, type Service, writeService } from '../../peer/rounds/in-service.ts'
import { ancestorsOf, isPassedOver, readHistory } from '../../run/checkpoint/ancestors.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { currentRound, type FinishedRound, hasFinished, storedRounds } from '../../run/checkpoint/stored-rounds.ts'
import { readDataRecord } from '../../run/own-data/data-record.ts'
import { startsOver } from '../../run/specification/starts-over.ts'
import { LEAST_PAIRS } from '../compare/comparison.ts'
import type { TaskContext } from '../context.ts'
import { examplesToEvaluate } from '../evaluate/evaluation-data.ts'
import type { ScorerOptions } from '../models/open-scorer.ts'
import { checkRound } from './check-round.ts'

/** The milliseconds to wait: between two polls, for a round's files to move, and after a failure. */
const MS = { look: 1000, move: 5000, retry: 30_000 }

export type FollowOptions = ScorerOptions & { validation?: readonly string[] | undefined; hook?: string }

export const roundText = ({ round, model }: Pick<FinishedRound, 'round' | 'model'>): string =>
  `round ${round} (model ${model.slice(0, 12)})`

/**
 * Watches a run directory until the signal fires, and puts each new round's model into service if it is not clearly
 * worse on the site's validation data. `serve --follow` and `use --follow` run on this.
 * @param put called with each model that is to serve. If it fails, the previous model stays, and it is called again
 * later.
 * @throws MurmurError `USAGE` for anything but a run directory; without a hook, whatever stops the first model from
 * serving
 */
export async function followRounds(
  context: TaskContext,
  root: string,
  options: FollowOptions,
  put: (round: FinishedRound) => Promise<void>,
): Promise<void> {
  const { output, clock, signal } = context
  const paths = runPaths(root)
  if (!existsSync(paths.specification) && !isEnrolled(paths)) throw usage(`--follow needs a run directory, got ${root}`)
  // Missing validation files are reported at once, not when the next round ends. Other errors are ignored here, because
  // how the files are read depends on the run.
  await examplesToEvaluate(undefined, options).catch((error: unknown) => {
    if (isErrorCode(error, 'CORPUS_MISSING')) throw error
  })
  if (!(await currentRound(root))) output.line(`Waiting for the first finished round in ${root}`)
  let serving: string | undefined
  let checkAt = 0
  let failures = 0
  const look = async (): Promise<void> => {
    const { serving: wanted } = (await readService(root)) ?? {}
    const round = wanted !== serving ? await roundOf(root, wanted) : undefined
    if (round) {
      await put(round)
      serving = round.model
      output.event({ type: 'round', round: round.round, model: round.model })
      output.line(`In service: ${roundText(round)}`)
    }
    // After a restart, the model that has passed serves again before a new one is checked.
    if (clock.now() < checkAt) return
    await decide(context, root, options).catch((error: unknown) => {
      if (!(error instanceof MurmurError) || signal.aborted) throw error
      checkAt = clock.now() + MS.retry
      output.warn(`Could not check the new model, so it is not put into service yet: ${error.message}`)
    })
  }
  while (!signal.aborted) {
    let pause = MS.look
    try {
      await look()
      failures = 0
    } catch (error) {
      if (signal.aborted) return
      // With a hook, even the first model is retried: after a boot, the hook's server may start later than this
      // command.
      if (serving === undefined && failures > 0 && !options.hook) throw error
      // A round's files move when the next one begins, so the second attempt comes at once.
      if (failures++ > 0) pause = MS.retry
      if (pause === MS.retry) output.warn(`Could not put the new model into service: ${messageOf(error)}`)
    }
    // The sleep rejects only when the signal fires, which ends the loop.
    await clock.sleep(pause, signal).catch(() => {})
  }
}

async function roundOf(root: string, model: string | undefined): Promise<FinishedRound | undefined> {
  return model === undefined
    ? undefined
    : (await storedRounds(root)).filter(hasFinished).findLast(kept => kept.model === model)
}

/** Checks the directory's current model if that is new, and records whether it is to be served. */
async function decide(context: TaskContext, root: string, options: FollowOptions): Promise<void> {
  const { output } = context
  const found = await readService(root)
  const current = await currentRound(root)
  if (!current || found?.considered === current.model) return
  const stored = await serviceToCompare(root, current, found)
  // For a moment, a round is in neither place while it moves to `rounds/`.
  const serving =
    (await roundOf(root, stored.serving)) ??
    (await context.clock.sleep(MS.move, context.signal).then(() => roundOf(root, stored.serving)))
  if (!serving)
    output.warn(`The model in service is no longer in ${root}, so ${roundText(current)} replaces it unchecked`)
  const own = options.validation ? undefined : await readDataRecord(current.directory, current.run)
  const validation = options.validation ?? own?.validation
  const isNew = serving && serving.model !== current.model
  const check =
    isNew && (validation ?? own?.data)
      ? await checkRound(context, [serving, current], { ...options, validation })
      : undefined
  if (isNew && !check)
    output.warn(
      `Without --validation or ${LEAST_PAIRS} held-out examples, ${roundText(current)} goes into service unchecked`,
    )
  // `murmur use` has priority over a check that was under way.
  if (JSON.stringify(await readService(root)) !== JSON.stringify(found)) return
  const failed = stored.failed.filter(({ model }) => model !== current.model)
  if (!check?.isWorse) {
    if (check) output.line(`Round ${current.round} passed this site's check: ${check.scores}`)
    return await writeService(root, { serving: current.model, considered: current.model, failed })
  }
  const refusal = { model: current.model, reason: check.scores }
  await writeService(root, { ...stored, considered: current.model, failed: [...failed, refusal] })
  output.event({ type: 'round-refused', round: current.round, ...refusal })
  output.warn(
    `Round ${current.round} is clearly worse on this site's validation data, so round ${serving!.round} stays in service: ${check.scores}`,
  )
}

/**
 * Returns the service whose model the current one is checked against. If nothing was served yet, or the round in service
 * was undone, that is the nearest round which the current model descends from and which has not failed. A server that
 * is first started after a bad round then checks it, and a bad week lowers no later round's bar.
 */
export async function serviceToCompare(
  root: string,
  current: FinishedRound,
  found: Service | undefined,
): Promise<Service> {
  const history = await readHistory(root)
  const serving = found && history.rounds.findLast(({ model }) => model === found.serving)
  // A trial that the site's user has chosen with `murmur use` was never adopted, so it was not undone either.
  const isChosen = serving?.specification.origin?.trial && found?.serving !== found?.considered
  // A round that has started over has no ancestor to be checked against, and may have gone wrong like any other.
  const isLaterStart = serving && startsOver(current.specification) && current.round > serving.round
  if (found && (!serving || isChosen || isLaterStart || !isPassedOver(serving, current, history))) return found
  const failed = found?.failed ?? []
  const { model } =
    ancestorsOf(current.specification, history)
      .filter(hasFinished)
      .find(kept => !failed.some(each => each.model === kept.model)) ?? current
  return { serving: model, considered: model, failed }
}
