import { writeFile } from 'node:fs/promises'
import { exportOnnx } from '../../compute/engine/export-onnx.ts'
import { failedTo } from '../../core/files/storage.ts'
import { version } from '../../core/version.ts'
import { type ModelMarks, marksMetadata } from '../../pretrained/model-marks.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import { inferenceOf, type ModelPlaces } from '../../run/checkpoint/checkpoint-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { describeTokenizer } from '../format.ts'

export interface OnnxOptions extends ModelPlaces {
  batch?: number
  context?: number
}

export interface WrittenOnnx {
  path: string
  bytes: number
  input: string
  shape: (string | number)[]
}

/** Writes a checkpoint as an ONNX inference graph, with the run's id and settings as metadata. */
export async function writeOnnx(
  opened: OpenedCheckpoint,
  path: string,
  options: OnnxOptions & ModelMarks,
  staged: StagedFiles,
): Promise<WrittenOnnx> {
  const inference = await inferenceOf(opened, options.context, options)
  const { name, model, data } = opened.specification
  const bytes = await exportOnnx(inference, {
    batch: options.batch,
    version: version(),
    metadata: {
      'murmuration.run': opened.state.runId,
      'murmuration.name': name,
      'murmuration.step': String(opened.state.step),
      'murmuration.model': JSON.stringify(model),
      ...marksMetadata(options),
      ...(data.kind === 'text' && { 'murmuration.tokenizer': describeTokenizer(data.tokenizer) }),
    },
  })
  await staged.write(path, temporary => writeFile(temporary, bytes, { flush: true })).catch(failedTo('write', path))
  const { input } = inference
  return { path, bytes: bytes.length, input: input.name, shape: [options.batch ?? 'batch', ...input.shape.slice(1)] }
}
