import { BlockSession } from '../../compute/decoder/block-session.ts'
import { CachedGenerator } from '../../compute/decoder/cached-generator.ts'
import { Decoder } from '../../compute/decoder/decoder.ts'
import { keyValueBytes } from '../../compute/decoder/network.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import { BlockRow } from '../../compute/lending/block-row.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { blockPieces, decoderPiece } from '../../pretrained/blocks/model-pieces.ts'
import { describeGgufSource } from '../../pretrained/gguf/describe-gguf.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import { type ServedModel, servedModel } from '../../serve/served-model.ts'

/** Up to so many parameters a model is computed with float32 weights: as fast as with integers, and exact. */
const SMALL = 4_000_000

/** The most bytes of the KV cache, since the runtime copies all of it for each token. */
const ROOM = 32 << 20

/**
 * Opens a GGUF file to write with it in this thread, part by part.
 * @throws MurmurError see `describeGgufSource` and `loadModel`
 */
export async function openModel(file: Blob, name: string): Promise<ServedModel> {
  const source = new BlobFile(file)
  const described = await describeGgufSource({ name, path: name, use: task => task(source) })
  const { settings, model } = await createDescribed(described)
  const network = networkOf(settings, model.vocabulary)
  if (!network)
    throw invalidModel(
      name,
      'browsers can run a gpt whose head size is a multiple of 8, or a llama with a multiple of 16',
    )
  const layout = layoutParameters(model.parameters)
  const weights = layout.length <= SMALL ? 'float32' : 'int8'
  const room = {
    weights,
    threads: 1,
    sequences: 1,
    context: Math.min(network.context, Math.floor(ROOM / keyValueBytes(network))),
  } as const
  const row = new BlockRow()
  const { open } = await decoderPiece({ described, network }, room)
  const decoder = await Decoder.open({ ...open.decoder, before: row })
  const all = { first: 0, count: network.blocks.length }
  for await (const { blocks } of blockPieces({ described, network }, all, room))
    row.add(await BlockSession.open(blocks))
  const generator = new CachedGenerator(decoder, open.symbols)
  return servedModel({ ...described, settings, model, memory: { layout } }, generator)
}

/** A browser's file, of which the parts that are read come into memory. */
class BlobFile implements ReadableFile {
  readonly #blob: Blob

  constructor(blob: Blob) {
    this.#blob = blob
  }

  async stat(): Promise<{ size: number }> {
    return this.#blob
  }

  async read(into: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }> {
    const bytes = new Uint8Array(await this.#blob.slice(position, position + length).arrayBuffer())
    into.set(bytes, offset)
    return { bytesRead: bytes.length }
  }
}
