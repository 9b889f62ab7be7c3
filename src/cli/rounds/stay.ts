import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { MurmurError } from '../../core/errors.ts'
import { tryLock } from '../../core/file-lock.ts'
import { makeDirectory, storageError } from '../../core/storage.ts'
import { type AnnouncedRound, readAnnouncement } from '../../peer/rounds/announcement.ts'
import { awaitRound, type DueRound } from '../../peer/rounds/await-round.ts'
import { type Enrolment, enrol, isStanding, readEnrolment } from '../../peer/rounds/enrolment.ts'
import { readTerms } from '../../peer/rounds/terms.ts'
import { siteName } from '../../peer/run-peer.ts'
import { requireOwnFiles } from '../../peer/starting/joining/own-files.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { readRunKey } from '../../run/access/run-key.ts'
import { readRound } from '../../run/checkpoint/kept-rounds.ts'
import { type RunPaths, runPaths } from '../../run/checkpoint/run-directory.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { runId } from '../../run/specification/run-id.ts'
import { openGate } from '../admission-options.ts'
import type { CommandContext } from '../command.ts'
import { exitCodeOf } from '../exit-codes.ts'
import { formatDuration } from '../format.ts'
import { networkInit } from '../network-options.ts'
import type { PeerOptions } from '../peer-options.ts'
import { MURMUR } from '../swarm/child.ts'
import { ROUND_VARIABLE, type StayOptions } from './round-options.ts'
import { startCommand } from './user-command.ts'

/** Milliseconds: between two looks, for a round that others have finished to end here too, and for its process to stop. */
const MS = { look: 1000, finish: 60_000, stop: 120_000 }
/** Pauses before a failed round is tried again. */
const RETRY_MS = { first: 5000, last: 600_000 }

/** Trying again would end the same way. */
const FINAL_EXITS = [0, exitCodeOf('PRIVACY_SPENT'), exitCodeOf('NOT_ADMITTED')]

/** A round that was called off is announced again with the same id. */
const offerOf = ({ run, deadline }: AnnouncedRound): string => `${run} ${deadline}`

interface StayInit {
  invitation: Invitation | undefined
  directory: string
  /** This command's own, with which each round's process is started. */
  args: readonly string[]
}

/** Takes part in every announced round, each in a process of its own so that its memory and device are freed, until the signal fires. */
export async function stay(context: CommandContext, options: PeerOptions & StayOptions, init: StayInit): Promise<void> {
  const { output, clock, signal, interrupt } = context
  interrupt.describeStop('ending the round, if one is under way')
  const paths = runPaths(init.directory)
  await using resources = new AsyncDisposableStack()
  const enrolment = await openEnrolment(paths, init.invitation, resources)
  let said = ''
  const say = (text: string): void => {
    if (text === said) return
    said = text
    if (output.json) output.result({ type: 'staying', message: text }, () => '')
    output.line(text)
  }
  let retry = { offer: '', at: 0, pause: 0 }
  const isDue = async (round: AnnouncedRound): Promise<boolean> => {
    const { refused } = await readTerms(paths.root)
    if (refused && runId(refused.specification) === round.run) return false
    const specification = parseCanonical(round.specification)
    if (!options.run && !divisionOf(specification)) requireOwnFiles(specification, options)
    return offerOf(round) !== retry.offer || clock.now() >= retry.at
  }
  const waiting = { paths, enrolment, name: siteName(options), network: networkInit(options), isDue, onNews: say }
  const admission = await openGate(options, signal)
  try {
    for (;;) {
      say(`Waiting for the next round in ${paths.root}`)
      const round = await awaitRound({ ...waiting, admission, keepRounds: options.keepRounds }, signal)
      say(`Joining round ${round.number}`)
      const code = await trainRound(context, round, { ...init, paths, command: options.run })
      signal.throwIfAborted()
      const pause = offerOf(round) === retry.offer ? Math.min(2 * retry.pause, RETRY_MS.last) : RETRY_MS.first
      const isFinal = FINAL_EXITS.includes(code ?? -1)
      retry = { offer: offerOf(round), at: isFinal ? Infinity : clock.now() + pause, pause }
      if (!isFinal && !(await readTerms(paths.root)).refused)
        output.warn(
          `Round ${round.number} ended with exit code ${code ?? 'none'}. If it is still open in ${formatDuration(pause)}, this site tries again`,
        )
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

async function openEnrolment(
  paths: RunPaths,
  invitation: Invitation | undefined,
  resources: AsyncDisposableStack,
): Promise<Enrolment> {
  const usage = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message })
  if (invitation && !isStanding(invitation))
    throw usage('This invitation is for one run: for --stay, ask its organizer for one from `murmur invite --stay`')
  if (!invitation && !(await readEnrolment(paths)) && !(await readRunKey(paths)))
    throw usage(
      `${paths.root} is not enrolled: pass the invitation from \`murmur invite --stay\`, or another --directory`,
    )
  await makeDirectory(paths.root).catch((error: unknown) => {
    throw storageError('create the run directory', paths.root, error)
  })
  const lock = await tryLock(`${paths.lock}-stay`)
  if (!lock) {
    const message = `Another \`murmur join --stay\` is running in ${paths.root}`
    throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path: paths.root } })
  }
  resources.defer(() => lock.release())
  await enrol(paths, invitation)
  return (await readEnrolment(paths))!
}

/** @returns the exit code of the round's process */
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
    await untilStale(paths, round, clock, AbortSignal.any([signal, over.signal])).catch(() => {})
    if (over.signal.aborted) return
    training.stop('SIGTERM')
    await clock.sleep(MS.stop, over.signal)
    training.stop('SIGKILL')
  }
  watch().catch(() => {}) // it ended in time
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
    const { round } = (await readAnnouncement(paths).catch(() => undefined)) ?? {}
    if (round && round.run !== run) return
    if (!round?.isOver) continue
    const present = await readRound(paths.root).catch(() => undefined)
    if (!(present?.run === run && present.model)) waited += MS.look
  }
}

function startJoin(args: readonly string[], variables: NodeJS.ProcessEnv): ReturnType<typeof startCommand> {
  const child = spawn(process.execPath, [MURMUR, ...args], {
    env: { ...process.env, ...variables },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    windowsHide: true,
    detached: true, // a Ctrl-C reaches it once, through this process
  })
  return {
    ended: once(child, 'exit').then(([code]) => code as number | null),
    // On Windows a real signal ends a process before it can write a checkpoint.
    stop: signal =>
      void (signal === 'SIGTERM' && child.connected ? child.send({ interrupt: signal }, () => {}) : child.kill(signal)),
  }
}
