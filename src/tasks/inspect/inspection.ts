import { existsSync } from 'node:fs'
import type { ModelConfig } from '../../compute/models/registry.ts'
import type { ExchangeCounts } from '../../core/events/exchange-counts.ts'
import { rootMeanSquare } from '../../core/vectors/vector.ts'
import { openForeignModel } from '../../pretrained/foreign-model.ts'
import { latestCheckpoint, readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import type { CheckpointState } from '../../run/checkpoint/checkpoint-file.ts'
import { deliveredModel } from '../../run/checkpoint/delivered-model.ts'
import { isDirectory } from '../../run/checkpoint/open-checkpoint.ts'
import { type RunPaths, readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { readEvents } from '../../run/records/read-events.ts'
import { type StalenessQuantiles, stalenessQuantiles } from '../../run/records/staleness-counts.ts'
import { type PeerSummary, summarize, tokensPerSecond, trainingShare } from '../../run/records/summary.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { Reporter } from '../context.ts'

/** What `murmur inspect` prints: a checkpoint, or a run directory with its newest checkpoint. */
export interface Inspection {
  path: string
  run: string | undefined
  specification: RunSpecification | undefined
  checkpoint: CheckpointInspection | undefined
  records: RecordsInspection | undefined
}

export interface CheckpointInspection {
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

export interface RecordsInspection {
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
export async function inspectPath(path: string, output: Reporter, signal: AbortSignal): Promise<Inspection> {
  const paths = runPaths(path)
  if (await isDirectory(paths.checkpoints)) return await inspectRun(paths, output, signal)
  const { path: file, state, problems } = await readCheckpoint(path)
  for (const problem of problems) output.warn(problem.message)
  const checkpoint = inspectCheckpoint(file, state)
  const specification = JSON.parse(state.specification) as RunSpecification
  return { path: file, run: state.runId, specification, checkpoint, records: undefined }
}

async function inspectRun(paths: RunPaths, output: Reporter, signal: AbortSignal): Promise<Inspection> {
  const specification = await readRunSpecification(paths)
  const newest = await latestCheckpoint(paths.checkpoints)
  for (const problem of newest?.problems ?? []) output.warn(problem.message)
  const found = newest && (await deliveredModel(paths.root, newest, message => output.warn(message)))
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

/** What `murmur inspect` prints of a pretrained model. */
export interface ModelInspection {
  path: string
  model: ModelConfig
  vocabulary: number
  /** The end-of-text tokens, decoded. */
  ends: readonly string[]
  parameters: number
  tensors: readonly TensorInspection[]
}

/**
 * Inspects a pretrained model. Returns undefined for a run directory or a checkpoint.
 * @throws MurmurError see `openForeignModel`
 */
export async function inspectModel(path: string): Promise<ModelInspection | undefined> {
  const opened = await openForeignModel(path)
  if (!opened) return undefined
  const { layout, parameters } = opened.memory
  return {
    path: opened.path,
    model: opened.settings,
    vocabulary: opened.tokenizer.vocabulary,
    ends: opened.ends.map(token => opened.tokenizer.decode([token])),
    parameters: layout.length,
    tensors: inspectTensors(layout.tensors, parameters),
  }
}

export interface TensorInspection {
  name: string
  shape: readonly number[]
  parameters: number
  /** The root mean square of the tensor's values. */
  rms: number
}

/**
 * Returns the size and magnitude of each tensor, for `murmur inspect`.
 * @param parameters the values of all tensors, one after the other
 */
function inspectTensors(
  tensors: readonly { name: string; shape: readonly number[] }[],
  parameters: Float32Array,
): TensorInspection[] {
  let offset = 0
  return tensors.map(({ name, shape }) => {
    const length = shape.reduce((product, size) => product * size, 1)
    const values = parameters.subarray(offset, offset + length)
    offset += length
    return { name, shape, parameters: length, rms: rootMeanSquare(values) }
  })
}
