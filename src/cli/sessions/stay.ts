import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type ErrorCode, isErrorCode } from '../../core/errors.ts'
import { hideArguments } from '../../core/machine/hidden-arguments.ts'
import { remember } from '../../core/math/remember.ts'
import { MURMUR } from '../../experiment/processes/child.ts'
import { readAnnouncement } from '../../peer/rounds/announcement.ts'
import { awaitRound, type DueRound } from '../../peer/rounds/await-round.ts'
import { readEnrolledSites } from '../../peer/rounds/enrolled-sites.ts'
import { Readiness } from '../../peer/rounds/readiness.ts'
import { isFinishedElsewhere } from '../../peer/rounds/round-result.ts'
import { readTerms } from '../../peer/rounds/terms.ts'
import { hasLeft } from '../../peer/sites/left-file.ts'
import { siteName } from '../../peer/starting/setup/run-role.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { type RunPaths, runPaths } from '../../run/checkpoint/run-directory.ts'
import { readRound } from '../../run/checkpoint/stored-rounds.ts'
import { readLostSites } from '../../run/records/lost-sites.ts'
import { runId } from '../../run/specification/run-id.ts'
import { formatDuration } from '../../tasks/format.ts'
import { startCommand } from '../../tasks/rounds/user-command.ts'
import { ROUND_VARIABLE } from '../options/round-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { errorCodeOf } from '../terminal/exit-codes.ts'
import { type EnrolOptions, enrolSite } from './enrol-site.ts'

/**
 * The milliseconds to wait: between two polls, for a round that others have finished to end here too, and for its
 * process to stop.
 */
const MS = { look: 1000, finish: 60_000, stop: 120_000 }

/** The number of messages that are remembered, so that the log has each only once. */
const MOST_SAID = 16

interface StayInit {
  invitation: Invitation | undefined
  directory: string
  /** This command's own arguments, with which each round's process is started. */
  args: readonly string[]
}

/**
 * Runs `join --stay`: takes part in every announced round until the signal fires. Each round runs in a process of its
 * own, so that its memory and device are freed afterwards.
 */
export async function stay(context: CommandContext, options: EnrolOptions, init: StayInit): Promise<void> {
  const { output, clock, signal, interrupt } = context
  interrupt.describeStop('ending the round, if one is under way')
  const paths = runPaths(init.directory)
  await using resources = new AsyncDisposableStack()
  const site = await enrolSite(context, options, { paths, invitation: init.invitation }, resources)
  const said = new Map<string, true>()
  const say = (text: string): void => {
    if (said.has(text)) return
    remember(said, text, true, MOST_SAID)
    if (output.json) output.result({ type: 'staying', message: text }, () => '')
    output.line(text)
  }
  const readiness = new Readiness(clock, { ...site, onNews: say })
  context.probes?.add({
    health() {
      const status = readiness.canStore ? readiness.state.kind : 'failed'
      return { status, live: true, ready: status === 'ready' || status === 'training' }
    },
  })
  try {
    for (;;) {
      said.clear()
      say(`Waiting for the next round in ${paths.root}`)
      const round = await awaitRound({ ...site, name: siteName(site), readiness, onNews: say }, signal)
      say(`Joining round ${round.number}`)
      readiness.canStore = true
      readiness.state = { kind: 'training', run: round.run }
      const code = await trainRound(context, round, { ...init, paths, command: options.run })
      signal.throwIfAborted()
      const failure = await failureOf(paths, round, options.run && code !== 0 ? null : code)
      const pause = readiness.ended(round, failure)
      if (failure === 'ANSWER_NEEDED')
        output.warn(
          `This site stays out of round ${round.number} until the question above is answered; a flag needs a restart`,
        )
      if (pause !== undefined && failure !== 'TERMS_REFUSED')
        output.warn(
          `Round ${round.number} ended with exit code ${code ?? 'none'}. If it is still open in ${formatDuration(pause)}, this site tries again`,
        )
    }
  } catch (error) {
    if (isErrorCode(error, 'NOT_ADMITTED') && hasLeft(paths.root, site.enrolment.group))
      return say('The organizer knows that this site has left')
    if (!signal.aborted) throw error
    if (options.failOnInterrupt) signal.throwIfAborted()
  }
}

/**
 * Returns why a round failed at this site, or undefined if it finished.
 * @param exit the exit code, or null if that names no cause, as after a crash or from a user's script
 */
async function failureOf({ root }: RunPaths, { run }: DueRound, exit: number | null): Promise<ErrorCode | undefined> {
  const { refused } = await readTerms(root)
  const present = await readRound(root)
  if (refused && runId(refused.specification) === run) return 'TERMS_REFUSED'
  // A round that has lost another site is over all the same, and trying again would change nothing.
  if (errorCodeOf(exit) === 'SITE_MISSING') return undefined
  if (exit === null && (await readLostSites(root, run)).length > 0) return undefined
  if (exit !== 0) return errorCodeOf(exit) ?? 'TRAINER_FAILED'
  return present?.run === run && present.model ? undefined : 'CANCELLED'
}

/**
 * Runs one round in a child process, and stops that if the command is interrupted or the others have gone on.
 * @returns the process's exit code
 */
async function trainRound(
  { clock, signal }: CommandContext,
  round: DueRound,
  { paths, args, command }: StayInit & { paths: RunPaths; command: string | undefined },
): Promise<number | null> {
  const variables = { MURMUR_DIRECTORY: paths.root, MURMUR_ROUND: String(round.number) }
  const training = command
    ? startCommand(command, { ...variables, MURMUR_INVITATION: round.invitation, MURMUR_INVITATION_FILE: undefined })
    : startJoin(args, { ...variables, [ROUND_VARIABLE]: round.invitation })
  const over = new AbortController()
  const watch = async (): Promise<void> => {
    // This rejects when either signal fires. Unless the process has ended, it is then stopped too.
    await untilStale(paths, round, clock, AbortSignal.any([signal, over.signal])).catch(() => {})
    if (over.signal.aborted) return
    training.stop('SIGTERM')
    await clock.sleep(MS.stop, over.signal)
    training.stop('SIGKILL')
  }
  watch().catch(() => {}) // the sleep rejects if the process ends before it has to be killed
  return await training.ended.finally(() => over.abort())
}

/** Resolves when the others have gone on, so that this site would train or wait alone. */
async function untilStale(
  paths: RunPaths,
  { run }: DueRound,
  clock: CommandContext['clock'],
  signal: AbortSignal,
): Promise<void> {
  for (let waited = 0; waited < MS.finish; ) {
    await clock.sleep(MS.look, signal)
    // A file that cannot be read counts as absent in these three reads, and is read again at the next poll.
    const { round } = (await readAnnouncement(paths).catch(() => undefined)) ?? {}
    if (round && round.run !== run) return
    if (!round?.isOver && !isFinishedElsewhere(await readEnrolledSites(paths).catch(() => []), run)) continue
    const present = await readRound(paths.root).catch(() => undefined)
    if (!(present?.run === run && present.model)) waited += MS.look
  }
}

function startJoin(args: readonly string[], variables: NodeJS.ProcessEnv): ReturnType<typeof startCommand> {
  const hidden = hideArguments(args)
  const child = spawn(process.execPath, [MURMUR, ...hidden.shown], {
    env: { ...process.env, ...variables, ...hidden.variables },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    windowsHide: true,
    detached: true, // a Ctrl-C reaches it once, through this process
  })
  return {
    ended: once(child, 'exit').then(([code]) => code as number | null),
    // SIGTERM goes as a message, because on Windows a real signal ends a process before it can write a checkpoint.
    // Sending fails only if the process is ending anyway.
    stop: signal =>
      void (signal === 'SIGTERM' && child.connected ? child.send({ interrupt: signal }, () => {}) : child.kill(signal)),
  }
}
