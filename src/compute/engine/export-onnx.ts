import type { Tensor } from '@tensorflow/tfjs-core'
import { MurmurError, usage } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { InputSpec, NamedTensors } from '../models/model.ts'
import type { Graph } from './graph.ts'
import { serialize } from './onnx/serialize.ts'
import { type SymbolicGraph, symbolicBatch } from './onnx/symbolic-batch.ts'
import { optimize } from './optimize.ts'
import { disableDropout } from './passes/dropout.ts'
import { rewrite } from './passes/rewrite.ts'
import { parameterInputs, parametersOf, views } from './signature.ts'
import { traceOrSurvey } from './survey.ts'

export interface OnnxExport {
  /** Maps parameters and the input to logits, as plain tfjs code. */
  forward: (parameters: NamedTensors, input: Tensor) => Tensor
  /**
   * The graph's only input, with the batch as its first axis. int32 becomes int64 in the file, the usual type for
   * tokens.
   */
  input: InputSpec
  memory: { layout: ParameterLayout; parameters: Float32Array }
}

export interface OnnxExportInit {
  /** Batch size; undefined for a graph that accepts any. */
  batch?: number
  /** Version of murmur. */
  version: string
  /** Metadata for readers of the file. */
  metadata: Readonly<Record<string, string>>
}

/** Largest total of parameters in bytes: the limit of a protobuf message, less room for the graph itself. */
const LARGEST = 2 ** 31 - 1 - 16 * 1024 * 1024
/** Two batch sizes that differ from each other and from 1, because tfjs broadcasts or drops axes of size 1. */
const TRACED_BATCHES = [2, 3] as const

/**
 * Exports an inference graph from input to `logits` that uses only operators of ai.onnx. It contains the parameters
 * with their names in checkpoints.
 * @throws MurmurError `USAGE` when the parameters are too large for one file or the batch size must be fixed,
 *   `KERNEL_UNSUPPORTED`
 */
export async function exportOnnx(model: OnnxExport, init: OnnxExportInit): Promise<Uint8Array> {
  const { layout, parameters } = model.memory
  if (layout.length * 4 > LARGEST) throw tooLarge(layout.length * 4)
  const { graph, axes } = init.batch === undefined ? await anyBatch(model) : await fixedBatch(model, init.batch)
  return serialize(graph, {
    initializers: views(layout, parameters, name => name),
    symbolic: { name: 'batch', axes },
    producerVersion: init.version,
    metadata: init.metadata,
    plain: true,
  })
}

async function fixedBatch(model: OnnxExport, batch: number): Promise<SymbolicGraph> {
  return { graph: await traceForward(model, batch), axes: new Map() }
}

async function anyBatch(model: OnnxExport): Promise<SymbolicGraph> {
  const [one, other] = TRACED_BATCHES
  const symbolic = symbolicBatch(await traceForward(model, one), await traceForward(model, other))
  if (symbolic) return symbolic
  throw usage('The graph of this model depends on the batch size: set one with --batch')
}

async function traceForward({ forward, input, memory }: OnnxExport, batch: number): Promise<Graph> {
  const { layout } = memory
  const own = (name: string) => name
  const sized = { ...input, shape: [batch, ...input.shape.slice(1)] }
  const traced = await traceOrSurvey([...parameterInputs(layout, own), sized], tensors => ({
    logits: forward(parametersOf(tensors, layout, own), tensors[input.name]!),
  }))
  return optimize(withWideInput(disableDropout(traced), input), { plain: true })
}

/** Converts an int64 input to the int32 of the graph. */
function withWideInput(graph: Graph, { name, dtype }: InputSpec): Graph {
  if (dtype !== 'int32') return graph
  return rewrite(graph, (node, _, build) => {
    if (node.op !== 'Input' || node.attributes.name !== name) return undefined
    const wide = build.input(name, { shape: node.outputs[0]!.shape, dtype: 'int64' })
    return [build.add('Cast', [wide], { to: 'int32' })]
  })
}

function tooLarge(bytes: number): MurmurError {
  return new MurmurError({
    code: 'USAGE',
    message: `The parameters are ${bytes} bytes: expected less than 2 GiB, the limit of an ONNX file`,
    details: { bytes, most: LARGEST },
  })
}
