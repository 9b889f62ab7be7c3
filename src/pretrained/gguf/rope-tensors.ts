import type { ReadableFile } from '../../core/readable-file.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'
import type { GgufHeader } from './gguf-header.ts'
import { ROPE_TENSORS, type Vectors } from './stored-model.ts'

const MOST_FACTORS = 2048

/** Reads those of the `ROPE_TENSORS` that a file has. @throws MurmurError `CHECKPOINT_INVALID` */
export async function readRopeTensors(
  file: ReadableFile,
  tensors: GgufHeader['tensors'],
  path: string,
): Promise<Vectors> {
  const vectors: Record<string, number[]> = {}
  for (const name of Object.values(ROPE_TENSORS).filter(name => tensors.has(name))) {
    const { shape, format, begin } = tensors.get(name)!
    if (format.name !== 'F32' || shape.length !== 1 || shape[0]! > MOST_FACTORS) {
      throw invalidModel(path, `expected tensor ${name} to be a short F32 vector, found ${format.name} [${shape}]`)
    }
    const values = new Float32Array(shape[0]!)
    await readAll(file, new Uint8Array(values.buffer), begin, path)
    vectors[name] = [...values]
  }
  return vectors
}
