import { once } from 'node:events'
import { usage } from '../../core/errors.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import { ownDefaults, sharedChat } from '../../run/adapters/trained-chat.ts'
import { byName, type ServedModel, servedModel } from '../../serve/served-model.ts'
import { openWriter } from '../../tasks/models/open-writer.ts'
import type { WriterOptions } from '../../tasks/options.ts'
import type { AnsweringOptions, EscalationOptions } from '../options/answering-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import type { Answering } from './answering.ts'
import { openService, reportCost } from './open-service.ts'

export interface ServeOptions extends WriterOptions, AnsweringOptions, EscalationOptions {
  port: number
  host: string
  cors?: string[]
  context?: number
  parallel: number
  queue: number
  maxTokens?: number
  watts?: number
  adapter?: string[]
  follow?: boolean
  validation?: string[]
  /** The model as the user named it. */
  alias?: string | undefined
}

/**
 * Serves a model until the signal fires.
 * @param path the model, or undefined to forward every request to the peers of `--larger`
 */
export async function serveModel(
  context: CommandContext,
  path: string | undefined,
  options: ServeOptions,
): Promise<void> {
  const { output, interrupt, signal } = context
  interrupt.describeStop('finishing answers')
  const { parallel, queue, maxTokens, host, port, cors, share } = options
  await using resources = new AsyncDisposableStack()
  const cost = new CostMeter(context.clock, options)
  const { model, adapted = [], answering } = await openModel(context, path, { ...options, cost }, resources)
  resources.use(reportCost(context, cost, answering?.telemetry))
  const init = { host, port, cors, places: parallel, waiting: queue, longest: maxTokens, cost }
  const { guests, ...service } = await openService(
    context,
    byName({ ...model, alias: options.alias }, ...adapted),
    init,
    resources,
  )
  output.result({ type: 'serving', ...service }, () => service.url)
  if (service.remoteUrl) output.line(`From other machines: ${service.remoteUrl}`)
  if (share) await answering?.share(model, guests)
  output.line('Press Ctrl-C to stop')
  if (!signal.aborted) await once(signal, 'abort')
}

/** Opens the model to serve, and joins other peers if it is shared with them or escalates to them. */
async function openModel(
  context: CommandContext,
  path: string | undefined,
  options: ServeOptions & { cost: CostMeter },
  resources: AsyncDisposableStack,
): Promise<{ model: ServedModel; adapted?: readonly ServedModel[]; answering?: Answering }> {
  const { share, larger } = options
  const invitations = (larger ?? []).map(parseInvitation) // before a model is read, which may take a while
  if (path === undefined) {
    requireOthers(options)
    const { joinMeshes } = await import('./join-meshes.ts')
    const answering = await joinMeshes(context, options, { model: 'nothing', invitations }, resources)
    return { model: await answering.nearest(), answering }
  }
  requireNeededOptions(options)
  const { file, model, adapted } = await openServed(context, path, options, resources)
  collectGarbage()
  const own = ownDefaults(model.chat)
  if (own)
    context.output.line(
      larger ? `Requests must bring ${own}: a default would go to other peers` : `By default, requests get ${own}`,
    )
  if (!share && !larger) return { model, adapted }
  // libp2p is imported late, because a server without peers would load some 500 modules for nothing.
  const { joinMeshes } = await import('./join-meshes.ts')
  const { openEscalation } = await import('./open-escalation.ts')
  const answering = await joinMeshes(context, options, { model: model.name, invitations }, resources)
  const escalation = larger && (await openEscalation(context, file, answering.larger(model), options))
  return { model: { ...model, escalation, ...(larger && { chat: sharedChat(model.chat) }) }, adapted, answering }
}

/** Refuses the options that would have no effect without `--larger` or `--share`. @throws MurmurError `USAGE` */
export function requireNeededOptions(options: ServeOptions): void {
  if (!options.larger) requireNoEscalation(options)
  if (!options.larger && !options.share) requireNoPeers(options)
}

/** @throws MurmurError `USAGE` for options that say how other peers are asked */
function requireNoEscalation({ escalate, escalateShare, redact, redactNames, redactRules }: ServeOptions): void {
  const given = {
    '--escalate': escalate,
    '--escalate-share': escalateShare,
    '--redact': redact ?? redactNames ?? redactRules,
  }
  refuse(given, '`--larger`', 'without it no request leaves this machine')
}

/** @throws MurmurError `USAGE` for options that say who the other peers are, or show them */
function requireNoPeers({ allow, deny, dashboard }: ServeOptions): void {
  const given = { '--allow': allow, '--deny': deny, '--dashboard': dashboard }
  refuse(given, '`--share` or `--larger`', 'it applies to other peers, not to HTTP clients')
}

/** @throws MurmurError `USAGE` for the first option that has a value */
function refuse(given: Readonly<Record<string, unknown>>, lacking: string, reason: string): void {
  const [option] = Object.entries(given).find(([, value]) => value !== undefined) ?? []
  if (option === undefined) return
  throw usage(`\`${option}\` needs ${lacking}: ${reason}`)
}

/** Checks the options of a server without a local model. @throws MurmurError `USAGE` for options that need one */
function requireOthers({ larger, share, redact, redactNames, redactRules, adapter }: ServeOptions): void {
  if (!larger || share)
    throw usage('Expected a model to serve, or `--larger` with an invitation to peers that have one')
  if (adapter) throw usage('`--adapter` needs its base model as the argument')
  if (redact || redactNames || redactRules)
    throw usage('`--redact` needs a local model: without one, all requests leave this machine unredacted')
}

/**
 * Opens the local model. It is a function of its own, so that float weights can be freed once the generator has
 * quantized them.
 */
async function openServed(
  context: CommandContext,
  path: string,
  options: ServeOptions,
  resources: AsyncDisposableStack,
): Promise<{ file: string; model: ServedModel; adapted?: readonly ServedModel[] }> {
  const room = { context: options.context, sequences: options.parallel }
  if (options.adapter) {
    const { openAdapted } = await import('../../tasks/models/open-adapted.ts')
    return await openAdapted(context, path, options.adapter, { ...options, ...room }, resources)
  }
  const { opened, generator, checkLenders } = await openWriter(context, path, options, room, resources)
  return { file: opened.path, model: { ...servedModel(opened, generator), checkLenders } }
}
