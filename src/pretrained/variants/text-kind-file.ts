import { rm } from 'node:fs/promises'
import * as z from 'zod'
import { decodedCorpus } from '../../compute/data/documents/decoded-corpus.ts'
import { HASHES, type TextKind, textKindOf } from '../../compute/data/documents/text-kind.ts'
import type { ReadSettings } from '../../compute/data/files/data-file.ts'
import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { readIfPresent } from '../../core/files/storage.ts'
import { writeStored } from '../../core/files/stored-json.ts'
import { parseStored } from '../../core/stored-formats.ts'
import { invalidFamily } from './family-file.ts'

const schema = z.object({
  mean: z.number(),
  spread: z.number(),
  /** The words' costs, in base64. */
  costs: z.string().length(4 * Math.ceil(HASHES / 3)),
})

/**
 * Notes beside a smaller model's file what kind of text it learned from.
 * @param text the text's paths; undefined if the model learned from none
 * @throws MurmurError `CORPUS_MISSING`, `STORAGE_FAILED`
 */
export async function noteTextKind(
  model: string,
  text: readonly string[] | undefined,
  reading?: ReadSettings,
): Promise<void> {
  const path = pathFor(model)
  await refuseNewer('text-kind', path)
  if (!text) return await rm(path, { force: true }) // of an earlier variant with this name
  const corpus = await decodedCorpus(text, reading)
  const { costs, ...rest } = textKindOf(corpus)
  corpus.close()
  await writeStored('text-kind', path, { ...rest, costs: encodeBase64(costs) })
}

/**
 * Reads what `noteTextKind` noted, or returns undefined if it noted nothing. @throws MurmurError `CHECKPOINT_INVALID`,
 * `STORAGE_FAILED`
 */
export async function readTextKind(model: string): Promise<TextKind | undefined> {
  const path = pathFor(model)
  const content = await readIfPresent(path)
  if (content === undefined) return undefined
  const stored = parseStored('text-kind', path, content)
  try {
    const { costs, ...rest } = schema.parse(stored)
    return { ...rest, costs: decodeBase64(costs) }
  } catch {
    throw invalidFamily(path, 'it is not what `murmur shrink` writes')
  }
}

const pathFor = (model: string) => model.replace(/(\.gguf)?$/, '.text-kind.json')
