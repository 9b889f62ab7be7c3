import { sum } from 'd3-array'
import { bytesOf, type Graph } from '../engine/graph.ts'
import { activationBytes } from '../engine/liveness.ts'
import type { AdaptedPart } from '../models/adapter.ts'
import { isLanguageHead } from '../models/language-head.ts'
import type { BaseWeights, WeightRange } from '../weights/base-weights.ts'
import { traceChunk, VOCABULARY_CHUNK } from './softmax-chunk.ts'
import { denseWeights, isEmbedding, type PassShape, signatureOf, tracePart, widthOf } from './trace-part.ts'

const FLOAT = Float32Array.BYTES_PER_ELEMENT

/**
 * The size of ONNX Runtime's arenas relative to the live values of their graphs. Like `RUNTIME_BYTES`, it is fitted to
 * measured peaks.
 */
const ARENA_FACTOR = 1.25
/** Each constant exists three times: in the traced graph, in the serialised one and in the runtime. */
const CONSTANT_COPIES = 3
/** The memory of the runtime's library, its threads and its generated code. */
const RUNTIME_BYTES = 50e6
/** The number of buffers of the residual stream's size that `BlockRow` and `ChunkedHead` work in. */
const STREAMS = 9

export interface Workload {
  /** The parts of the model that this peer computes. */
  parts: readonly AdaptedPart[]
  /** The shapes of all passes that may occur. */
  shapes: readonly PassShape[]
  /** The most passes that wait between their forward and backward halves at once; 0 for evaluation alone. */
  tapes: number
}

/** The memory that block-wise fine-tuning needs, in bytes, broken down so that a strategy can be chosen. */
export interface MemoryNeeds {
  /** The memory that every strategy needs. */
  working: number
  /** The additional memory for storing all activations instead of recomputing them. */
  activations: number
  /** The room for the largest part in float32. `readAhead` is the room for reading it from disk. */
  expanded: number
  readAhead: number
  /** The base's tensors with their sizes. Those that every pass reads whole come first. */
  tensors: readonly { name: string; format: string; float32: number; stored: number }[]
}

/** Predicts a workload's memory by tracing one block of each kind, for the largest shape. */
export async function memoryNeeds(weights: BaseWeights, workload: Workload): Promise<MemoryNeeds> {
  const { parts } = workload
  const loads = parts.map(part => loadedAtOnce(weights, part))
  const largest = (bytes: (range: WeightRange) => number): number =>
    Math.max(...loads.map(ranges => sum(ranges.map(bytes))))
  const names = parts
    .toSorted((a, b) => Number(isEmbedding(a)) - Number(isEmbedding(b)))
    .flatMap(({ base }) => [...base.parameters.map(({ name }) => name), ...(base.borrowed ?? [])])
  return {
    ...(await activationNeeds(workload)),
    expanded: largest(({ length }) => FLOAT * length),
    readAhead: largest(range => weights.storedBytes(range)),
    tensors: [...new Set(names)].map(name => {
      const range = weights.rangeOf(name)
      return { name, format: weights.formatOf(name), float32: FLOAT * range.length, stored: weights.storedBytes(range) }
    }),
  }
}

function loadedAtOnce(weights: BaseWeights, part: AdaptedPart): WeightRange[] {
  if (!isLanguageHead(part.base)) return denseWeights(part).map(({ name }) => weights.rangeOf(name))
  const table = weights.rangeOf(part.base.weight.name)
  return [{ ...table, length: Math.min(table.length, VOCABULARY_CHUNK * widthOf(part)) }]
}

async function activationNeeds({
  parts,
  shapes,
  tapes,
}: Workload): Promise<Pick<MemoryNeeds, 'working' | 'activations'>> {
  const tokens = shapes.map(({ rows, time }) => rows * (time + (parts[0]!.virtualTokens ?? 0)))
  const count = Math.max(...tokens)
  const shape = shapes[tokens.indexOf(count)]!
  const width = widthOf(parts[0]!)
  const graphs: Graph[] = []
  const kept: number[] = []
  for (const equal of Map.groupBy(parts, signatureOf).values()) {
    if (isLanguageHead(equal[0]!.base)) {
      for (const tracks of ['mix', 'best'] as const)
        graphs.push(await traceChunk({ count, width, tokens: VOCABULARY_CHUNK, tracks }, {}))
      continue
    }
    const traced = await tracePart(equal[0]!, shape, {})
    graphs.push(traced.forward, ...(traced.backward && tapes > 0 ? [traced.backward] : []))
    kept.push(...equal.map(() => FLOAT * sum(traced.kept.values())))
  }
  // Each shape has sessions of its own.
  const sessions = (sum(graphs.map(sessionBytes)) * sum(tokens)) / count
  const streams = FLOAT * count * width * (STREAMS + tapes * parts.length)
  return { working: RUNTIME_BYTES + sessions + streams + Math.max(0, ...kept), activations: tapes * sum(kept) }
}

const sessionBytes = (graph: Graph): number =>
  ARENA_FACTOR * activationBytes(graph) +
  CONSTANT_COPIES * sum(graph.nodes.map(({ data, outputs }) => (data ? bytesOf(outputs[0]!) : 0)))
