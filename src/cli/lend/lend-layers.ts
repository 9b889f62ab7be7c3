import { once } from 'node:events'
import { basename, join } from 'node:path'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { collectGarbage } from '../../core/collect-garbage.ts'
import { requireEngine } from '../../core/distribution.ts'
import { isErrorCode, MurmurError, usage } from '../../core/errors.ts'
import type { BlockRange, LentBlocks } from '../../core/lent-blocks.ts'
import { BlockLender, type LendingOffer } from '../../exchange/lending/block-lender.ts'
import { openLentBlocks } from '../../peer/answering/open-lent-blocks.ts'
import { type AnsweringPeer, openAnsweringPeer } from '../../peer/answering-peer.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import { openStageBlocks } from '../../pretrained/blocks/open-stage.ts'
import { layersOf } from '../../pretrained/blocks/staged-model.ts'
import { portableName } from '../../pretrained/locate-model.ts'
import { isDirectory, type OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import { openHeldStage } from '../../run/model-files/held-stage.ts'
import { cacheModel } from '../../run/model-files/identify-models.ts'
import { ModelCache } from '../../run/model-files/model-cache.ts'
import type { BaseFile } from '../../run/specification/model-file-settings.ts'
import { type CommandContext, commandName } from '../command.ts'
import { modelPath } from '../fetch-models.ts'
import { fileName } from '../file-name.ts'
import { shortPeer } from '../format.ts'
import { type NetworkOptions, networkInit, type PlaceOptions } from '../network-options.ts'
import { showFetching } from '../progress/fetching.ts'
import { noteReach } from '../reach-note.ts'
import { stagedCheckpoint } from './staged-run.ts'

export interface LendOptions extends NetworkOptions, PlaceOptions {
  backend: 'auto' | 'cpu' | 'pytorch'
  base?: string
  layers?: BlockRange
  parallel: number
  context?: number
  weights?: WeightFormat
  threads?: number
}

/**
 * Runs `murmur lend`: computes a run's pipeline stage, or layers of a pretrained model, for other machines until the
 * signal fires.
 */
export async function lendLayers(context: CommandContext, path: string, options: LendOptions): Promise<void> {
  const { output, clock, interrupt, signal } = context
  interrupt.describeStop('closing connections')
  await using resources = new AsyncDisposableStack()
  const staged = await stagedCheckpoint(output, path)
  const { offer, blocks, stage } = await (staged
    ? openStage(context, staged, options)
    : openLayers(context, path, options))
  collectGarbage()
  resources.defer(() => blocks.close())
  const peer = await openPeer(path, options, resources, signal)
  const onChange = ({ peer, borrows }: { peer: string; borrows: boolean }) => {
    if (output.json) output.result({ type: 'borrower', peer, borrows }, () => '')
    output.line(`${shortPeer(peer)} ${borrows ? 'borrows' : 'has left'}`)
  }
  await new BlockLender({ transport: peer.transport, clock, blocks, onChange }, offer).start()
  show(context, stage ? '<its run directory>' : portableName(path), peer, { ...offer, stage })
  if (!signal.aborted) await once(signal, 'abort')
}

interface Lent {
  offer: LendingOffer
  blocks: LentBlocks & { close(): Promise<void> }
  /** The name of the run's stage that the blocks are. */
  stage?: string | undefined
}

async function openLayers(context: CommandContext, path: string, options: LendOptions): Promise<Lent> {
  const { weights = 'int8', parallel: sequences, backend } = options
  if (backend === 'pytorch') throw usage(`Expected a run with \`stages\` for --backend pytorch, got ${path}`)
  if (options.base) throw usage(`Expected a run with \`stages\` for --base, got ${path}`)
  requireEngine('Lending layers of a pretrained model')
  return await openLentBlocks(await modelPath(context, path), { ...options, weights, sequences }, context.signal)
}

async function openStage(command: CommandContext, checkpoint: OpenedCheckpoint, options: LendOptions): Promise<Lent> {
  const { layers, parallel: sequences } = options
  const { base } = checkpoint.specification
  if (base) await obtainBase(command, base, options.base)
  else if (options.base) throw usage('Expected no --base for a run that has none')
  const model = await openHeldStage(checkpoint)
  const { name, range, id, trained } = model.own
  if (model.own === model.stages[0])
    throw usage(
      'This run directory holds stage-0, which borrows the other stages: run `lend` on their hosts, and `generate`, `evaluate` or `serve` here with --borrow',
    )
  if (layers && layersOf(layers) !== layersOf(range))
    throw usage(`Expected no --layers for a run, whose ${name} has the layers ${layersOf(range)}`)
  const { blocks, context } = await showFetching(command, shown =>
    openStageBlocks(model, { ...options, sequences, ...shown }),
  )
  return { blocks, stage: name, offer: { model: id, trained, ...range, width: model.width, sequences, context } }
}

async function openPeer(
  path: string,
  options: LendOptions,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<AnsweringPeer> {
  const { directory = join('runs', `lending-${fileName(basename(path))}`), name } = options
  const admission = await openGate(options, signal)
  const init = { directory, name, network: networkInit(options), invitations: [], sinks: [], admission }
  return await openAnsweringPeer(init, resources, signal)
}

function show(
  { output }: CommandContext,
  model: string,
  peer: AnsweringPeer,
  offer: LendingOffer & Pick<Lent, 'stage'>,
): void {
  const { name, directory, invitations, transport } = peer
  const { context, sequences, stage } = offer
  const layers = layersOf(offer)
  const lent = { type: 'lending', peer: transport.id, name, directory, invitations, stage, layers, context, sequences }
  output.result(lent, () => invitations[0] ?? '')
  output.line(
    `Hosting ${stage ? `${stage}, ` : ''}layers ${layers}. To use them ${stage ? 'at a site' : 'from another machine'}:\n  ${commandName()} serve ${model} --borrow '<the line above>'`,
  )
  noteReach(output, invitations[0])
}

/**
 * Brings a run's base to a machine that lends one of its stages without having trained it. The checkpoint may come from
 * another peer, so its name for the base counts only as a local folder, and only the user's `source` reaches the Hub.
 * @throws MurmurError `MODEL_MISSING`; see `cacheModel`, which refuses a model with another hash than the run's
 */
async function obtainBase(command: CommandContext, base: BaseFile, source: string | undefined): Promise<void> {
  if (source === undefined && (await isAtHand(base))) return
  if (source === undefined && !(await isDirectory(base.file))) {
    const message = `This machine has no blocks of the run's base, ${base.file}: name its Hub model, folder or GGUF file with --base`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { file: base.file, sha256: base.sha256 } })
  }
  await showFetching(command, init => cacheModel({ ...base, source: source ?? base.file }, new ModelCache(), init))
}

async function isAtHand(base: BaseFile): Promise<boolean> {
  return await describeBase(base).then(
    () => true,
    (error: unknown) => (isErrorCode(error, 'MODEL_MISSING') ? false : Promise.reject(error)),
  )
}
