import { formatNumbers, losslessFormat } from '../../compute/weights/block-formats.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { requireFiniteBytes } from '../huggingface/finite-values.ts'
import { describeModelFolder, type FolderReader } from '../huggingface/model-folder.ts'
import type { FiledTensor } from '../huggingface/weight-files.ts'
import { openWeights } from '../huggingface/weights.ts'
import { ggufMarksMetadata } from '../model-marks.ts'
import { type StreamedModel, streamModel, type TensorReader, tensorReader } from '../streamed-model.ts'
import { packFolder } from '../transformers/packed-folder.ts'
import type { GgufPiece, SourceRange } from './gguf-view.ts'
import { padding } from './header-bytes.ts'
import { type PlannedTensor, planStreamedGguf } from './plan-gguf.ts'
import { exactTokenMetadata } from './token-metadata.ts'
import { encodedTensor } from './write-gguf.ts'
import { copyPieces } from './write-pieces.ts'

/**
 * Writes the `folderPieces` as one file.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; the signal's reason
 */
export async function folderToGguf(
  folder: string,
  path: string,
  signal: AbortSignal,
  reader?: FolderReader,
): Promise<void> {
  const pieces = await folderPieces(folder, signal, reader)
  const write = async (temporary: string): Promise<void> => void (await copyPieces(temporary, pieces, signal))
  await replaceFile(path, write).catch(failedTo('write', path))
}

/**
 * Lays out a Hugging Face model folder as one file that peers can hand on, without loss. Runs pin the file's hash, so the same model must give
 * the same bytes on every machine, and every later version must be able to give them again. Only a tensor whose bytes the folder lacks is
 * converted, with one in memory at a time.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; the signal's reason
 */
export async function folderPieces(folder: string, signal: AbortSignal, reader?: FolderReader): Promise<GgufPiece[]> {
  const described = await describeModelFolder(folder, signal, reader)
  const model = await streamModel(described)
  if (described.outlined) {
    const metadata = { ...exactTokenMetadata(described, described.vocabulary), ...ggufMarksMetadata(described) }
    return packFolder(described, metadata)
  }
  const { layout } = model.memory
  const [weights, read] = [await openWeights(folder), tensorReader(model)]
  const stored = weights.locate(layout)
  // Reading the embedding refuses a head that should repeat it and does not.
  const repeated = weights.repeatedEmbedding(layout)
  if (repeated) for await (const _ of read(repeated)) signal.throwIfAborted()
  const types = new Map<string, number>()
  for (const { name } of layout.tensors) {
    signal.throwIfAborted()
    types.set(name, await smallestFormat(model, read, name, stored.get(name)))
  }
  const { header, tensors } = planStreamedGguf(model, name => types.get(name)!)
  const pieceOf = (tensor: PlannedTensor): GgufPiece =>
    rangeOf(tensor, stored.get(tensor.parameter ?? '')) ?? encodedTensor(tensor, signal)
  return [header, ...tensors.flatMap(tensor => [pieceOf(tensor), padding(tensor.bytes)])]
}

/** Returns GGUF's number of the smallest format that holds a tensor exactly. It reads no more than it takes to tell. */
async function smallestFormat(
  { base, memory, model }: StreamedModel,
  read: TensorReader,
  name: string,
  stored: FiledTensor | undefined,
): Promise<number> {
  const { BF16, F16, F32 } = formatNumbers
  if (stored?.dtype === 'BF16') return BF16
  // The first values nearly always rule out the formats that are smaller than the stored one.
  const tensor = model.parameters.find(parameter => parameter.name === name)!
  const first = layoutParameters([{ ...tensor, shape: [tensor.shape.at(-1)!] }])
  const row = new Float32Array(first.length)
  await base.read(first, row, memory.layout)
  const isAll = async (test: (values: Float32Array) => boolean): Promise<boolean> => {
    if (!test(row)) return false
    for await (const values of read(name)) if (!test(values)) return false
    return true
  }
  if (await isAll(values => losslessFormat(values) === BF16)) return BF16
  if (stored?.dtype === 'F16') return F16
  return (await isAll(values => values.every(value => Math.f16round(value) === value))) ? F16 : F32
}

/** Returns where the folder has a planned tensor's bytes, if it has them in rows of the same format. */
function rangeOf(
  { format, order, shape, bytes }: PlannedTensor,
  stored: FiledTensor | undefined,
): SourceRange | undefined {
  if (stored?.dtype !== format.name || order.kind === 'transposed') return undefined
  const rowBytes = shape.at(-1)! * format.bytes
  if (order.kind === 'pairs' && rowBytes % 4 !== 0) return undefined
  return {
    path: stored.file,
    begin: stored.begin,
    length: bytes,
    pairs: order.kind === 'pairs' ? { size: order.size, rowBytes } : undefined,
    check: some => requireFiniteBytes(stored, some),
  }
}
