import { once } from 'node:events'
import { basename, join } from 'node:path'
import { commandName } from '../../core/command-name.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { BlockLender, type LendingOffer } from '../../exchange/lending/block-lender.ts'
import { type AnsweringPeer, openAnsweringPeer } from '../../peer/answering-peer.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import { layersOf } from '../../pretrained/blocks/staged-model.ts'
import { portableName } from '../../pretrained/locate-model.ts'
import { shortPeer } from '../../tasks/format.ts'
import { type Lent, type LentOptions, openLent } from '../../tasks/models/open-lent.ts'
import { fileName } from '../../tasks/output-files.ts'
import { type NetworkOptions, networkInit, type PlaceOptions } from '../options/network-options.ts'
import { noteReach } from '../results/reach-note.ts'
import type { CommandContext } from '../terminal/context.ts'

type LendOptions = LentOptions & NetworkOptions & PlaceOptions

/**
 * Runs `murmur lend`: computes a run's pipeline stage, or layers of a pretrained model, for other machines until the
 * signal fires.
 */
export async function lendLayers(context: CommandContext, options: LendOptions, path: string): Promise<void> {
  const { output, clock, interrupt, signal } = context
  interrupt.describeStop('closing connections')
  await using resources = new AsyncDisposableStack()
  const { offer, blocks, stage } = await openLent(context, path, options)
  collectGarbage()
  resources.defer(() => blocks.close())
  const peer = await openPeer(path, options, resources, signal)
  const onChange = ({ peer, borrows }: { peer: string; borrows: boolean }) => {
    output.event({ type: 'borrower', peer, borrows })
    output.line(`${shortPeer(peer)} ${borrows ? 'borrows' : 'has left'}`)
  }
  await new BlockLender({ transport: peer.transport, clock, blocks, onChange }, offer).start()
  show(context, stage ? '<its run directory>' : portableName(path), peer, { ...offer, stage })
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
