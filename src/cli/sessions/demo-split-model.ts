import { expertsOf } from '../../compute/models/registry.ts'
import { commandName } from '../../core/command-name.ts'
import { expertName, isSplitShard, splitShardNames } from '../../core/model/shard-layout.ts'
import { resultLines } from '../../run/records/result-text.ts'
import { summarizeSwarm } from '../../run/records/swarm-summary.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { formatBytes, formatCount, formatDuration, formatLoss } from '../../tasks/format.ts'
import type { CommandContext } from '../terminal/context.ts'
import { tableWithin } from '../terminal/table.ts'
import { type DemoInit, trainDemo } from './run-demo.ts'

const FASTER_WHOLE =
  'Note: a model that fits one machine trains faster whole. Splitting pays where it does not (see `murmur plan`).'

/** The names of a run's stages, slices or sequence-routed experts; undefined if every peer holds the whole model. */
export function splitShardsOf(specification: RunSpecification): string[] | undefined {
  const division = divisionOf(specification)
  const experts = expertsOf(specification.model)
  if (division) return splitShardNames(division)
  return experts ? Array.from({ length: experts }, (_, index) => expertName(index)) : undefined
}

/**
 * Runs the demo on a split model. Its peers hold different parameters, so there is no mean to evaluate, and the figures
 * are the peers' own.
 */
export async function runSplitDemo(context: CommandContext, init: DemoInit): Promise<void> {
  const { output } = context
  await using resources = new AsyncDisposableStack()
  const { finished, first, wallSeconds } = await trainDemo(context, init, resources)
  const summaries = finished.map(({ summary }) => summary!)
  const hosts = summaries.map(({ shards, validation, bytesSent }, i) => ({
    name: finished[i]!.name,
    shard: shards.find(isSplitShard)!,
    parameters: first[i]!.length,
    validationLoss: validation ? { start: validation.first.loss, end: validation.last.loss } : null,
    bytesSent,
  }))
  const { peers, tokens } = summarizeSwarm(summaries)
  const { result } = summaries[0]!
  const rows = hosts.map(({ name, shard, parameters, validationLoss: loss, bytesSent }) => [
    name,
    shard,
    formatCount(parameters),
    loss ? `${formatLoss(loss.start)} -> ${formatLoss(loss.end)}` : '-',
    formatBytes(bytesSent),
  ])
  output.result({ peers, tokens, wallSeconds, hosts, model: result?.model ?? null }, () =>
    [
      `${peers} peers, ${formatCount(tokens)} tokens in ${formatDuration(1000 * wallSeconds)}`,
      ...tableWithin(output.columns ?? Infinity, ['peer', 'hosts', 'parameters', 'validation loss', 'sent'], rows),
      divisionOf(init.specification)
        ? "The loss is the whole model's, measured by the peers with text."
        : "Each loss is on the text of that peer's expert.",
      ...(divisionOf(init.specification) ? [FASTER_WHOLE] : []),
      ...(result ? resultLines(result) : []),
      '',
      `Next: ${commandName()} evaluate ${finished[0]!.directory}`,
      `      ${commandName()} generate ${finished[0]!.directory} --prompt "The "`,
      `      ${commandName()} dashboard ${init.directory}`,
    ].join('\n'),
  )
}
