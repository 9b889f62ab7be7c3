import { once } from 'node:events'
import { basename, join } from 'node:path'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { collectGarbage } from '../../core/collect-garbage.ts'
import type { BlockRange } from '../../core/lent-blocks.ts'
import { BlockLender, type LendingOffer } from '../../exchange/lending/block-lender.ts'
import { openLentBlocks } from '../../peer/answering/open-lent-blocks.ts'
import { type AnsweringPeer, openAnsweringPeer } from '../../peer/answering-peer.ts'
import { openGate } from '../../peer/starting/connection/open-gate.ts'
import { portableName } from '../../pretrained/locate-model.ts'
import { type CommandContext, commandName } from '../command.ts'
import { modelPath } from '../fetch-models.ts'
import { fileName } from '../file-name.ts'
import { shortPeer } from '../format.ts'
import { type NetworkOptions, networkInit, type PlaceOptions } from '../network-options.ts'
import { noteReach } from '../reach-note.ts'

export interface LendOptions extends NetworkOptions, PlaceOptions {
  layers?: BlockRange
  parallel: number
  context?: number
  weights?: WeightFormat
  threads?: number
}

/** Lends layers of a model until the signal fires. */
export async function lendLayers(context: CommandContext, path: string, options: LendOptions): Promise<void> {
  const { output, clock, interrupt, signal } = context
  interrupt.describeStop('closing connections')
  await using resources = new AsyncDisposableStack()
  const { weights = 'int8', parallel: sequences } = options
  const { offer, blocks } = await openLentBlocks(
    await modelPath(context, path),
    { ...options, weights, sequences },
    signal,
  )
  collectGarbage()
  resources.defer(() => blocks.close())
  const peer = await openPeer(path, options, resources, signal)
  const onChange = ({ peer, borrows }: { peer: string; borrows: boolean }) => {
    if (output.json) output.result({ type: 'borrower', peer, borrows }, () => '')
    output.line(`${shortPeer(peer)} ${borrows ? 'borrows' : 'has left'}`)
  }
  await new BlockLender({ transport: peer.transport, clock, blocks, onChange }, offer).start()
  show(context, portableName(path), peer, offer)
  if (!signal.aborted) await once(signal, 'abort')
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

function show({ output }: CommandContext, model: string, peer: AnsweringPeer, offer: LendingOffer): void {
  const { name, directory, invitations, transport } = peer
  const { first, count, context, sequences } = offer
  const layers = `${first}-${first + count - 1}`
  const lent = { type: 'lending', peer: transport.id, name, directory, invitations, layers, context, sequences }
  output.result(lent, () => invitations[0] ?? '')
  output.line(
    `Hosting layers ${layers}. To use them from another machine:\n  ${commandName()} serve ${model} --borrow '<the line above>'`,
  )
  noteReach(output, invitations[0])
}
