import { existsSync } from 'node:fs'
import { type DataUnit, dataUnit } from '../core/data-unit.ts'
import type { ExchangeCounts } from '../core/exchange-counts.ts'
import { latestCheckpoint, readCheckpoint } from '../run/checkpoint/checkpoint.ts'
import type { CheckpointState } from '../run/checkpoint/checkpoint-file.ts'
import { isDirectory } from '../run/checkpoint/open-checkpoint.ts'
import { type RunPaths, readRunSpecification, runPaths } from '../run/checkpoint/run-directory.ts'
import { readEvents } from '../run/records/read-events.ts'
import { lengthFor } from '../run/records/run-length.ts'
import { type StalenessQuantiles, stalenessQuantiles } from '../run/records/staleness-counts.ts'
import { type PeerSummary, summarize, tokensPerSecond, trainingShare } from '../run/records/summary.ts'
import { divisionOf } from '../run/specification/division.ts'
import { frozenModels } from '../run/specification/frozen-models.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { predictsTokens } from '../run/specification/sites.ts'
import {
  describeTokenizer,
  formatBytes,
  formatCount,
  formatDuration,
  formatLoss,
  formatMetrics,
  formatPercent,
} from './format.ts'
import { inspectTensors, type TensorInspection, tensorLines } from './inspected-tensors.ts'
import { describeModel } from './model-inspection.ts'
import type { Output } from './output.ts'
import { callsText } from './progress/render-peer.ts'
import { pairs } from './table.ts'

/** What `murmur inspect` prints: a checkpoint, or a run directory with its newest checkpoint. */
export interface Inspection {
  path: string
  run: string | undefined
  specification: RunSpecification | undefined
  checkpoint: CheckpointInspection | undefined
  records: RecordsInspection | undefined
}

interface CheckpointInspection {
  path: string
  run: string
  step: number
  tokens: number
  parameters: number
  optimizer: string[]
  /** Names of the shards that the peer hosted; undefined for all. */
  hosts: readonly string[] | undefined
  tensors: TensorInspection[]
}

interface RecordsInspection {
  peer: string
  shards: readonly string[]
  state: PeerSummary['state']
  /** Milliseconds since the Unix epoch. */
  from: number
  to: number
  step: number
  tokens: number
  loss: number | undefined
  validationLoss: { first: number; last: number; best: number } | undefined
  /** The metrics of the last evaluation. */
  metrics: Readonly<Record<string, number>> | undefined
  tokensPerSecond: number | undefined
  trainingShare: number | undefined
  exchanges: ExchangeCounts
  staleness: StalenessQuantiles
  /** The calls between this peer and the other stages or slices of the model. */
  calls: PeerSummary['calls']
  bytesSent: number
  bytesReceived: number
  warnings: number
  lastWarning: string | undefined
  damagedLines: number
}

/**
 * Reads a run directory or a single checkpoint for `murmur inspect`.
 * @throws MurmurError `CHECKPOINT_INVALID`, `SPECIFICATION_INVALID`, `STORAGE_FAILED`, `USAGE`
 */
export async function inspectPath(path: string, output: Output, signal: AbortSignal): Promise<Inspection> {
  const paths = runPaths(path)
  if (await isDirectory(paths.checkpoints)) return await inspectRun(paths, output, signal)
  const { path: file, state, problems } = await readCheckpoint(path)
  for (const problem of problems) output.warn(problem.message)
  const checkpoint = inspectCheckpoint(file, state)
  const specification = JSON.parse(state.specification) as RunSpecification
  return { path: file, run: state.runId, specification, checkpoint, records: undefined }
}

async function inspectRun(paths: RunPaths, output: Output, signal: AbortSignal): Promise<Inspection> {
  const specification = await readRunSpecification(paths)
  const found = await latestCheckpoint(paths.checkpoints)
  for (const problem of found?.problems ?? []) output.warn(problem.message)
  return {
    path: paths.root,
    run: specification && runId(specification),
    specification,
    checkpoint: found && inspectCheckpoint(found.path, found.state),
    records: await inspectRecords(paths.events, signal),
  }
}

function inspectCheckpoint(path: string, state: CheckpointState): CheckpointInspection {
  const { runId: run, step, tokens, parameters, optimizer, hosts } = state
  const tensors = inspectTensors(state.tensors, parameters)
  return { path, run, step, tokens, parameters: parameters.length, optimizer: Object.keys(optimizer), hosts, tensors }
}

/** Summarizes a peer's event log. Returns undefined if the log is missing or empty. */
async function inspectRecords(path: string, signal: AbortSignal): Promise<RecordsInspection | undefined> {
  if (!existsSync(path)) return undefined
  const reader = readEvents(path, signal)
  let summary: PeerSummary | undefined
  for await (const event of reader) summary = summarize(summary, event)
  if (!summary) return undefined
  const { validation, warnings } = summary
  return {
    peer: summary.peer,
    shards: summary.shards,
    state: summary.state,
    from: summary.firstTime,
    to: summary.lastTime,
    step: summary.step,
    tokens: summary.tokens,
    loss: summary.lastStep?.loss,
    validationLoss: validation && {
      first: validation.first.loss,
      last: validation.last.loss,
      best: validation.best.loss,
    },
    metrics: validation?.last.metrics,
    tokensPerSecond: tokensPerSecond(summary),
    trainingShare: trainingShare(summary),
    exchanges: summary.exchanges,
    staleness: stalenessQuantiles(summary.staleness),
    calls: summary.calls,
    bytesSent: summary.bytesSent,
    bytesReceived: summary.bytesReceived,
    warnings: warnings.total,
    lastWarning: warnings.last?.message,
    damagedLines: reader.damaged,
  }
}

/** Formats an inspection as text, without side effects. */
export function renderInspection(inspection: Inspection, withTensors: boolean): string {
  const { path, run, specification, checkpoint, records } = inspection
  const sections = [
    pairs([['path', path], ['run', run], ...specificationPairs(specification)]),
    checkpoint ? checkpointLines(checkpoint, dataUnit(specification)) : ['No checkpoint yet'],
    records &&
      recordLines(
        records,
        lengthFor(records, specification ?? {}).steps,
        dataUnit(specification),
        specification && predictsTokens(specification),
      ),
    checkpoint && withTensors && tensorLines(checkpoint.tensors),
  ]
  return sections
    .filter(lines => lines !== undefined && lines !== false)
    .map(lines => lines.join('\n'))
    .join('\n\n')
}

function specificationPairs(specification: RunSpecification | undefined): [string, string | undefined][] {
  if (!specification) return []
  const { name, parent, model, data, averaging, steps, tokens, batch } = specification
  if (model.kind === 'external')
    return [
      ['name', name],
      ['model', 'external'],
      ['averaging', averagingText(averaging)],
    ]
  const division = divisionOf(specification)
  const paths = data.kind === 'text' ? data.paths.join(', ') || 'package documentation' : data.images
  return [
    ['name', name],
    ['continues', parent && `run ${parent}`],
    ['model', `${describeModel(model)}${division ? `, in ${division.count} ${division.kind}s` : ''}`],
    ...frozenModels(specification).map(({ key, file }): [string, string] => [
      key,
      `${file.file}, SHA-256 ${file.sha256}`,
    ]),
    ['data', `${data.kind}, ${paths}`],
    ['tokenizer', data.kind === 'text' ? describeTokenizer(data.tokenizer) : undefined],
    tokens === undefined
      ? ['steps', `${steps} of batch ${batch}`]
      : [`${dataUnit(specification)}s`, `${formatCount(tokens)} of all peers together, batch ${batch}`],
    ['averaging', averagingText(averaging)],
  ]
}

function averagingText(averaging: RunSpecification['averaging']): string {
  if (averaging.algorithm === 'none') return 'none'
  const { algorithm, every } = averaging
  return every === 'auto' ? `${algorithm}, at an adaptive interval` : `${algorithm} every ${every} steps`
}

function checkpointLines(checkpoint: CheckpointInspection, unit: DataUnit): string[] {
  const { path, step, tokens, parameters, tensors, optimizer, hosts } = checkpoint
  return pairs([
    ['checkpoint', path],
    ['step', String(step)],
    [`${unit}s`, formatCount(tokens)],
    ['parameters', `${parameters} in ${tensors.length} tensors`],
    ['shards', hosts?.join(', ')],
    ['optimizer', optimizer.length > 0 ? optimizer.join(', ') : 'no state'],
  ])
}

function recordLines(
  records: RecordsInspection,
  steps: number | undefined,
  unit: DataUnit,
  ofTokens = false,
): string[] {
  const { exchanges, staleness, validationLoss: validation, tokensPerSecond: rate, trainingShare: share } = records
  const failed = Object.entries(exchanges.failed).map(([reason, n]) => `${n} ${reason}`)
  return pairs([
    ['peer', records.peer],
    ['state', `${records.state}, ${formatDuration(records.to - records.from)} from first to last event`],
    ['step', steps === undefined ? String(records.step) : `${records.step}/${steps}`],
    ['loss', records.loss === undefined ? undefined : formatLoss(records.loss)],
    [
      'validation',
      validation &&
        `${formatLoss(validation.last)}, from ${formatLoss(validation.first)}${formatMetrics(records.metrics, ofTokens)}`,
    ],
    ['speed', rate === undefined ? undefined : `${formatCount(rate)} ${unit}s/s`],
    ['training', share === undefined ? undefined : `${formatPercent(share)} of the time after warm-up`],
    ['exchanges', `${exchanges.ok}/${exchanges.tried} succeeded${failed.length > 0 ? ` (${failed.join(', ')})` : ''}`],
    ['staleness', exchanges.ok > 0 ? `p50 ${staleness.p50}, p95 ${staleness.p95}, max ${staleness.max}` : undefined],
    ['part', records.calls && callsText(records.calls)],
    ['traffic', `${formatBytes(records.bytesSent)} sent, ${formatBytes(records.bytesReceived)} received`],
    ['warnings', records.warnings > 0 ? `${records.warnings}, last: ${records.lastWarning}` : undefined],
    ['damaged', records.damagedLines > 0 ? `${records.damagedLines} lines of events.jsonl` : undefined],
  ])
}
