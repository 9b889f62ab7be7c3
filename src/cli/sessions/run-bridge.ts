import { subscribe } from 'node:diagnostics_channel'
import { constants, fstatSync, writeFileSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import * as z from 'zod'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { privateCache } from '../../core/files/cache-directory.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { readIfPresent } from '../../core/files/storage.ts'
import { Frames } from '../../core/frames/frames.ts'
import { openShared } from '../../core/frames/shared-memory.ts'
import { abortable } from '../../core/time/deadline.ts'
import { placeSchema } from '../../experiment/real/site-place.ts'
import { findRun } from '../../peer/connection/find-run.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import { externalSpecification } from '../../peer/external/external-specification.ts'
import { asFounded } from '../../peer/external/founded-model.ts'
import { templatesDiffer } from '../../peer/external/match-tensors.ts'
import { OTHER_TEMPLATE } from '../../peer/external/open-external.ts'
import { joinPeer, type LaunchInit, startPeer } from '../../peer/launch.ts'
import { visit } from '../../peer/observe.ts'
import { isEnrolled } from '../../peer/rounds/enrolment.ts'
import { markLeft } from '../../peer/sites/left-file.ts'
import { type Invitation, parseInvitation } from '../../run/access/invitation.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { settingsForMaskedRun } from '../../run/migrations/masked-run.ts'
import type { RecordSink } from '../../run/records/recorder.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { withRuleFile } from '../../run/specification/rule-file.ts'
import { canonicalSpecification, runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { BRIDGE_VERSION, type Hello, helloSchema, type PeerMessage } from '../../tasks/bridge/protocol.ts'
import { RemoteTrainer } from '../../tasks/bridge/remote-trainer.ts'
import { type PeerOptions, peerInit } from '../options/peer-options.ts'
import type { LeadOptions } from '../options/round-options.ts'
import type { DashboardOption } from '../options/server-options.ts'
import { SECURE_SETTINGS } from '../options/setting-options.ts'
import { chosenOptions } from '../options/site-flags.ts'
import type { CommandContext } from '../terminal/context.ts'
import { showPeer } from './peer-session.ts'

interface Asked {
  hello: Hello
  options: PeerOptions & DashboardOption
}

/**
 * Under `murmur experiment`, replaces a training script's options by the site's place and the settings of the arm (the
 * variant being tested), so that one script serves all. Otherwise it changes nothing.
 */
export function inExperiment({ hello, options }: Asked): Asked {
  const { MURMUR_EXPERIMENT, MURMUR_INVITATION } = process.env
  if (!MURMUR_EXPERIMENT || !hello.trainer) return { hello, options }
  const { callers, rule, ...place } = readVariable('MURMUR_EXPERIMENT', placeSchema)
  const arm = readVariable('MURMUR_SETTINGS', z.record(z.string(), z.unknown()))
  const own = Object.entries(hello.settings ?? {}).filter(([key]) => !(key.split('.')[0]! in arm))
  subscribe('net.client.socket', message => {
    const { socket } = message as { socket: Socket }
    socket.prependOnceListener('connect', () => writeFileSync(join(callers, String(socket.localPort)), place.name))
  })
  return {
    hello: { ...hello, invitation: MURMUR_INVITATION || undefined, settings: { ...Object.fromEntries(own), ...arm } },
    // An experiment measures what a lost site costs, so that is no failure.
    options: {
      ...options,
      ...place,
      rule,
      bootstrap: [],
      mdns: false,
      relay: false,
      dashboard: undefined,
      allowMissing: true,
    },
  }
}

function readVariable<T>(name: string, schema: z.ZodType<T>): T {
  try {
    return schema.parse(JSON.parse(process.env[name] ?? ''))
  } catch (cause) {
    throw new MurmurError({
      code: 'USAGE',
      message: `${name} was not set by \`murmur experiment\`: unset MURMUR_EXPERIMENT`,
      cause,
    })
  }
}

const fileOf = (run: string): string => join(privateCache('described'), `${run}.json`)

/**
 * Returns the specification of an invitation's run, for a script that builds its model from it. It is fetched under a
 * new identity, which a closed invitation does not admit. A member's script must still resume, so the answer is cached.
 */
async function describeRun(invitation: Invitation, signal: AbortSignal): Promise<RunSpecification> {
  const transport = await visit(invitation)
  try {
    const { specification } = await findRun(transport, invitation, signal)
    const path = fileOf(runId(specification))
    await mkdir(dirname(path), { recursive: true })
      .then(() => replaceFile(path, temporary => writeFile(temporary, canonicalSpecification(specification))))
      .catch(discard('caching the specification'))
    return specification
  } catch (error) {
    const cached = isErrorCode(error, 'NOT_ADMITTED') && invitation.run && (await readIfPresent(fileOf(invitation.run)))
    if (!cached) throw error
    return parseCanonical(cached)
  } finally {
    await transport.stop()
  }
}

const BUFFER_BYTES = 2 ** 18

/**
 * Opens standard input as one end of a socket pair to the training program. It has no address, so no other process can
 * connect to it. All chunks share one buffer, because garbage-collecting a fresh one for every 64 KiB of a large model
 * takes a third of the peer's time.
 */
function inheritedSocket(): { socket: Socket; chunks: AsyncIterator<Uint8Array> } {
  const input = fstatSync(0)
  // Windows has a duplex pipe instead, for which `isFIFO` is always false.
  const isPipe = process.platform === 'win32' && (input.mode & constants.S_IFMT) === constants.S_IFIFO
  if (!input.isSocket() && !isPipe) {
    const message =
      'Expected a socket as standard input: the Python package murmur_mesh starts this command (docs/guides/pytorch.md)'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const buffer = new Uint8Array(BUFFER_BYTES)
  let arrived = Promise.withResolvers<number>()
  const callback = (length: number): boolean => {
    arrived.resolve(length)
    return false // pauses until the chunk is used up
  }
  const socket = new Socket({ fd: 0, readable: true, writable: true, onread: { buffer, callback } })
  for (const event of ['end', 'close']) socket.once(event, () => arrived.resolve(0))
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let length = await arrived.promise; length > 0; length = await arrived.promise) {
      yield buffer.subarray(0, length)
      if (socket.destroyed || socket.readableEnded) return
      arrived = Promise.withResolvers()
      socket.resume()
    }
  }
  return { socket, chunks: chunks() }
}

const DEFAULT_DIRECTORY = 'runs/external'
const STATUS_MS = 500

/** Runs a peer for the program at the other end of standard input, until that finishes, stops or dies. */
export async function runBridge(
  context: CommandContext,
  flags: PeerOptions & DashboardOption & LeadOptions & { secure?: boolean },
): Promise<void> {
  const { interrupt, signal } = context
  const { socket, chunks } = inheritedSocket()
  const frames = new Frames<PeerMessage>({
    name: 'The training program',
    output: socket,
    chunks,
    ended: () => new MurmurError({ code: 'TRAINER_FAILED', message: 'The training program has ended' }),
  })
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
  frames.memory = memory
  const external = new RemoteTrainer(frames, announced, () => interrupt.abort('the training program stops'))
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
            round: specification.round ?? 1,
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
    { ...options, isJoiner: role === 'joiner' },
  )
  external.lost.throwIfAborted()
}

/**
 * Receives the program's first message. Its version is checked first, because another version may have other fields.
 */
async function receiveHello(frames: Frames<PeerMessage>): Promise<Hello> {
  const hello = await frames.receive(z.looseObject({ version: z.int() }))
  if (hello.version === BRIDGE_VERSION) return frames.parse(helloSchema, hello)
  const message = `The training program speaks version ${hello.version} of the bridge protocol, and this murmur version ${BRIDGE_VERSION}`
  throw new MurmurError({ code: 'PROTOCOL_MISMATCH', message })
}

/**
 * Collects the peer's status from its events, and sends it to the program on `send`. A status also tells the program
 * that this process does not hang.
 */
function statusSink(frames: Frames<PeerMessage>): RecordSink & { send(): void } {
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

async function describe(frames: Frames<PeerMessage>, invitation: Invitation, signal: AbortSignal): Promise<void> {
  frames.send({ type: 'specification', specification: await describeRun(invitation, signal) })
}
