import * as z from 'zod'
import { openShared } from '../../compute/pytorch/shared-memory.ts'
import { abortable } from '../../core/abortable.ts'
import { MurmurError } from '../../core/errors.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import { externalSpecification } from '../../peer/external/external-specification.ts'
import { asFounded } from '../../peer/external/founded-model.ts'
import { templatesDiffer } from '../../peer/external/match-tensors.ts'
import { OTHER_TEMPLATE } from '../../peer/external/open-external.ts'
import { joinPeer, type LaunchInit, startPeer } from '../../peer/launch.ts'
import { isEnrolled } from '../../peer/rounds/enrolment.ts'
import { markLeft } from '../../peer/sites/left-file.ts'
import { type Invitation, parseInvitation } from '../../run/access/invitation.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { settingsForMaskedRun } from '../../run/migrations/masked-run.ts'
import type { RecordSink } from '../../run/records/recorder.ts'
import { withRuleFile } from '../../run/specification/rule-file.ts'
import type { CommandContext } from '../command.ts'
import type { DashboardOption } from '../dashboard-option.ts'
import { type PeerOptions, peerInit } from '../peer-options.ts'
import { showPeer } from '../peer-session.ts'
import type { LeadOptions } from '../rounds/round-options.ts'
import { chosenOptions } from '../rounds/site-flags.ts'
import { SECURE_SETTINGS } from '../setting-options.ts'
import { describeRun } from './describe-run.ts'
import { inExperiment } from './experiment-site.ts'
import { Frames, parseMessage } from './frames.ts'
import { inheritedSocket } from './inherited-socket.ts'
import { BRIDGE_VERSION, type Hello, helloSchema } from './protocol.ts'
import { RemoteTrainer } from './remote-trainer.ts'

const DEFAULT_DIRECTORY = 'runs/external'
const STATUS_MS = 500

/** Runs a peer for the program at the other end of standard input, until that finishes, stops or dies. */
export async function runBridge(
  context: CommandContext,
  flags: PeerOptions & DashboardOption & LeadOptions & { secure?: boolean },
): Promise<void> {
  const { interrupt, signal } = context
  const { socket, chunks } = inheritedSocket()
  const frames = new Frames(socket, chunks)
  const { hello, options } = inExperiment({ hello: await abortable(receiveHello(frames), signal), options: flags })
  const status = statusSink(frames)
  using _watch = setInterval(() => {
    // Forked workers inherit the socket, so it may stay open after the program has died.
    if (process.ppid !== hello.pid) socket.destroy()
    else status.send()
  }, STATUS_MS)
  if (!hello.trainer) return await describe(frames, parseInvitation(hello.invitation ?? ''), signal)

  const directory = options.directory ?? DEFAULT_DIRECTORY
  const announced = hello.invitation === undefined ? await asFounded(hello.trainer, directory) : hello.trainer
  if (templatesDiffer(announced, hello.trainer)) context.output.warn(OTHER_TEMPLATE)
  await using memory = hello.memory ? await openShared(hello.memory) : undefined
  const external = new RemoteTrainer(frames, announced, () => interrupt.abort('the training program stops'), memory)
  const over = AbortSignal.any([signal, external.lost])
  const admission = await openGate(options, over)
  const role = hello.invitation === undefined ? 'founder' : 'joiner'
  // An enrolled site's options are those of its `join --stay`.
  const chosen =
    role === 'joiner' && isEnrolled(runPaths(directory)) ? undefined : await chosenOptions(context, options, role)
  await showPeer(
    context,
    async hooks => {
      const init: LaunchInit = {
        ...peerInit(options, DEFAULT_DIRECTORY),
        ...hooks,
        admission,
        chosen,
        external,
        sinks: [...hooks.sinks, status],
        async onListening(where) {
          const { run, directory, invitations, specification } = where
          const deadline = (specification.time ?? specification.tokens) !== undefined
          external.onLeave = () => markLeft(directory, run)
          frames.send({
            type: 'listening',
            run,
            directory,
            invitation: invitations[0] ?? null,
            ...(deadline && { deadline }),
          })
          await hooks.onListening(where)
        },
      }
      if (hello.invitation !== undefined) return await joinPeer(parseInvitation(hello.invitation), init, over)
      const { round, ...others } = hello.settings ?? {}
      const nextRound = round === 'next'
      const given = nextRound ? others : hello.settings
      const settings = flags.secure ? { ...SECURE_SETTINGS, ...given, 'averaging.secure': true } : given
      const asked = await settingsForMaskedRun(init.directory, settings)
      const { specification, rule } = withRuleFile(externalSpecification(external, asked), init.rule, '.')
      return await startPeer(specification, { ...init, rule, nextRound }, over)
    },
    options,
  )
  external.lost.throwIfAborted()
}

/**
 * Receives the program's first message. Its version is checked first, because another version may have other fields.
 */
async function receiveHello(frames: Frames): Promise<Hello> {
  const hello = await frames.receive(z.looseObject({ version: z.int() }))
  if (hello.version === BRIDGE_VERSION) return parseMessage(helloSchema, hello)
  const message = `The training program speaks version ${hello.version} of the bridge protocol, and this murmur version ${BRIDGE_VERSION}`
  throw new MurmurError({ code: 'PROTOCOL_MISMATCH', message })
}

/**
 * Collects the peer's status from its events, and sends it to the program on `send`. A status also tells the program
 * that this process does not hang.
 */
function statusSink(frames: Frames): RecordSink & { send(): void } {
  const status = { peers: 1, exchanges: 0, checkpoints: 0 }
  let done: number | undefined
  let order: 'end' | 'leave' | undefined
  return {
    write(event) {
      if (event.type === 'membership') status.peers = event.live
      if (event.type === 'exchange' && event.outcome === 'ok') status.exchanges++
      if (event.type === 'checkpoint') status.checkpoints++
      if (event.type === 'progress') done = event.done
      if (event.type === 'order') order = event.order
      if (event.type === 'order' || event.type === 'checkpoint' || (event.type === 'progress' && done === 1))
        this.send()
      if (event.type === 'result' || event.type === 'report') frames.send(event)
    },
    send() {
      if (!frames.isBackedUp) frames.send({ type: 'status', ...status, done, order })
    },
  }
}

async function describe(frames: Frames, invitation: Invitation, signal: AbortSignal): Promise<void> {
  frames.send({ type: 'specification', specification: await describeRun(invitation, signal) })
}
