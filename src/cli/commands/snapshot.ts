import { join } from 'node:path'
import type { Command } from 'commander'
import { commandName } from '../../core/command-name.ts'
import { narrowest, type SharedWith } from '../../core/model/audience.ts'
import { formatBytes, formatCount } from '../../tasks/format.ts'
import { dataOption, modelOption } from '../options/path-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface SnapshotOptions {
  directory?: string
  data?: string[]
  model?: string
}

export function addSnapshot(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'snapshot',
    summary: "Save a swarm's averaged model as a new run directory",
    description:
      "Writes the mean of the peers' parameters as a run directory, from which another swarm can start. Given an invitation, it fetches them from a running swarm without stopping it. Given run directories, it reads their newest checkpoints and also averages the optimizer state; of a finished run it takes the model that the run delivers. For a split model, pass run directories that together hold every stage, slice or expert.",
    examples: [
      ["murmur snapshot '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Save a running swarm'],
      ['murmur snapshot runs/demo-2026-12-19T12-00-00 -d saved', 'Save the peers of a demo'],
    ],
  })
    .argument('<place...>', 'An invitation, or run directories of peers, or folders with run directories')
    .option('-d, --directory <path>', 'New run directory to write (default: runs/snapshot-<run>-<step>)')
    .addOption(dataOption())
    .addOption(modelOption())
    .action(run(snapshot))
}

async function snapshot(context: CommandContext, options: SnapshotOptions, places: string[]): Promise<void> {
  const { output } = context
  const { requireNew } = await import('../../tasks/output-files.ts')
  const { isInvitation } = await import('../../run/access/invitation.ts')
  const { writeSnapshot } = await import('../../run/checkpoint/write-snapshot.ts')
  const { dataFiles } = await import('../../run/specification/data-files.ts')
  const { runId } = await import('../../run/specification/run-id.ts')
  if (options.directory !== undefined) requireNew(options.directory)
  const [first = ''] = places
  const taken = isInvitation(first)
    ? await (await import('../../tasks/snapshot/take-snapshot.ts')).snapshotOfSwarm(context, first, options)
    : await (await import('../../tasks/snapshot/take-snapshot.ts')).snapshotOfDirectories(context, places)
  const { state, specification, peers } = taken
  const name = `snapshot-${runId(specification).slice(0, 8)}-${state.step}`
  const directory = options.directory ?? join('runs', name)
  requireNew(directory)
  const { run, bytes } = await writeSnapshot(directory, taken, await audienceOf(first, peers))
  const optimizer = Object.keys(state.optimizer).length > 0
  const data = dataFiles(specification).length > 0 ? ' --data <your files>' : ''
  const parameters = state.parameters.length
  output.result({ directory, run, step: state.step, parameters, peers, optimizer, bytes }, () =>
    [
      `Wrote ${directory}, ${formatBytes(bytes)}: ${formatCount(parameters)} parameters of ${peers.length} ${peers.length === 1 ? 'peer' : 'peers'} at step ${state.step}, ${optimizer ? 'with' : 'without'} the optimizer's state`,
      `To start a swarm from it: ${commandName()} start ${join(directory, 'run.yaml')} --directory ${directory}${data}`,
    ].join('\n'),
  )
}

/** Returns who has had the model of a swarm, or of its peers' run directories. */
async function audienceOf(place: string, peers: readonly string[]): Promise<SharedWith> {
  const { isInvitation, parseInvitation } = await import('../../run/access/invitation.ts')
  const { readSharing } = await import('../../run/checkpoint/sharing.ts')
  if (isInvitation(place)) return parseInvitation(place).ticket ? 'invited' : 'anyone'
  return narrowest(...(await Promise.all(peers.map(async peer => (await readSharing(peer)) ?? 'nobody'))))
}
