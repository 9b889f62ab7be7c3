import type { InputSpec } from './model.ts'
import type { DataShape } from './model-kind.ts'

/** Description of the data that a module's `init` and `createModel` receive. */
export type ModelData =
  | { kind: 'images'; shape: readonly [rows: number, columns: number, channels: number]; classes: number }
  | { kind: 'text'; vocabulary: number; context: number }

export function modelData(data: DataShape, context: number): ModelData {
  return data.kind === 'images'
    ? { kind: data.kind, shape: data.shape, classes: data.classes }
    : { kind: data.kind, vocabulary: data.vocabulary, context }
}

/**
 * Returns the inputs of a batch: images [batch, rows, columns, channels] in [0, 1] and their classes, or windows of
 * tokens and the next tokens.
 */
export function dataInputs(data: ModelData, batchSize: number): InputSpec[] {
  return data.kind === 'images'
    ? [
        { name: 'inputs', shape: [batchSize, ...data.shape], dtype: 'float32' },
        { name: 'targets', shape: [batchSize], dtype: 'int32' },
      ]
    : (['inputs', 'targets'] as const).map(name => ({ name, shape: [batchSize, data.context], dtype: 'int32' }))
}
