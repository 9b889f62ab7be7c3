import { join } from 'node:path'
import type { Recorded } from '../../core/events/telemetry.ts'
import { type AnsweringPeer, openAnsweringPeer } from '../../peer/answering-peer.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import type { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { fileName } from '../../tasks/output-files.ts'
import type { AnsweringOptions } from '../options/answering-options.ts'
import { networkInit } from '../options/network-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { Answering } from './answering.ts'
import { openDashboard } from './side-servers.ts'

export interface JoinMeshesInit {
  /** The model's name, after which the folder for records is named. */
  model: string
  /**
   * The invitations to follow. Those of the same mesh share one peer. Without any, the server begins a mesh of its own.
   */
  invitations: readonly Invitation[]
}

/**
 * Joins the meshes of peers that answer each other's inference requests, until `resources` are disposed of.
 * @throws MurmurError see `openAnsweringPeer`
 */
export async function joinMeshes(
  context: CommandContext,
  options: AnsweringOptions & { cost?: CostMeter },
  { model, invitations }: JoinMeshesInit,
  resources: AsyncDisposableStack,
): Promise<Answering> {
  const { output, signal } = context
  const dashboard = await openDashboard(context, options, { name: 'this peer' }, resources)
  const show = (event: Recorded) => {
    dashboard?.source.write(event)
    if (event.type === 'answer' && event.role === 'responder') options.cost?.count({ tokens: event.answered })
    if (output.json) output.result(event, () => '')
    else if (event.type === 'warning') output.warn(event.message)
  }
  const { directory = join('runs', `serving-${fileName(model)}`), name } = options
  const common = {
    name,
    network: networkInit(options),
    sinks: [{ write: show }],
    onStatus: dashboard?.source.receive.bind(dashboard.source),
    admission: await openGate(options, signal),
  }
  const meshes = invitations.length === 0 ? [[]] : [...Map.groupBy(invitations, ({ run }) => run).values()]
  const peers: AnsweringPeer[] = []
  for (const invited of meshes) {
    // Each peer has an identity of its own, because addresses of one mesh must not lead to another.
    const folder = meshes.length === 1 ? directory : join(directory, invited[0]?.run ?? '')
    const metrics = peers.length === 0 ? dashboard?.mesh : undefined // the dashboard takes one peer's metrics
    const own = { directory: folder, invitations: invited, metrics }
    peers.push(await openAnsweringPeer({ ...common, ...own }, resources, signal))
  }
  return new Answering(context, peers, resources)
}
