import type { PeerTrainer } from '../../../compute/trainer/trainer.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import type { Reputation } from '../../../core/mesh/reputation.ts'
import type { StageHost } from '../../../core/model/shard-host.ts'
import { type Division, splitShardName } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { NextStage, type NextStageComponents } from '../../../exchange/pipeline/next-stage.ts'
import { StageServer } from '../../../exchange/pipeline/stage-server.ts'
import { SliceGroup } from '../../../exchange/slices/slice-group.ts'
import { SliceServer } from '../../../exchange/slices/slice-server.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { weighSlices, weighStage } from './weighted-calls.ts'

interface ShardCallsComponents extends Pick<NextStageComponents, 'format' | 'staleness' | 'nameOf' | 'hadHost'> {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  reputation: Reputation
  trainer: PeerTrainer
  run: string
  /** Fires when the peer stops. @default never */
  stopping?: AbortSignal
  /** Returns this site's weight, relative to that of the median site. @default 1 */
  weight?: (() => number) | undefined
  /** Returns the live peers that host a shard. */
  hosts(shard: string): readonly PeerId[]
}

/** The remote calls between peers that host different stages or slices of a model. */
export interface ShardCalls {
  kind: Division['kind']
  part: Pick<StageHost, 'index' | 'count' | 'layouts'>
  /** Calls the hosts of the other stages or slices. */
  caller: { awaitHosts(signal: AbortSignal): Promise<void> }
  /** Answers their calls. */
  server: { readonly isBusy: boolean; start(): Promise<void> }
}

/**
 * Connects a trainer's stage or slice with the peers that host the others.
 * @returns undefined if the trainer has the whole model
 */
export function connectShard({
  trainer,
  hosts,
  weight = () => 1,
  ...rest
}: ShardCallsComponents): ShardCalls | undefined {
  const { slice } = trainer
  const stage = trainer.stage?.index === 0 ? weighStage(trainer.stage, weight) : trainer.stage
  const components = { ...rest, parameters: trainer }
  if (stage) {
    const next = new NextStage({ ...components, stage, hosts: index => hosts(splitShardName('stage', index)) })
    stage.connect(next)
    return { kind: 'stage', part: stage, caller: next, server: new StageServer({ ...components, stage, next }) }
  }
  if (!slice) return undefined
  const caller = new SliceGroup({ ...components, slice, hosts: index => hosts(splitShardName('slice', index)) })
  slice.connect(weighSlices(caller, weight))
  return { kind: 'slice', part: slice, caller, server: new SliceServer({ ...components, slice }) }
}
