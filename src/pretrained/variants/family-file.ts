import { stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { weightFormats } from '../../compute/decoder/weight-format.ts'
import { MurmurError } from '../../core/errors.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'

const FILE = 'family.json'

const sha256 = z.string().regex(/^[0-9a-f]{64}$/)
const bytes = z.int().min(0)
const text = z.string().min(1).max(256)

const numbers = z.array(z.number()).min(1).max(1024).readonly()

/** One size of a model. */
const variant = z.object({
  name: text,
  /** A GGUF file beside `family.json`: a path could lead out of the folder. */
  file: z.string().regex(/^[^/\\:\p{Cc}]{1,250}\.gguf$/u),
  sha256,
  /** The share of heads and feed-forward units that the variant lacks: 0 for the whole model. */
  removed: z.number().min(0).max(1),
  /** The steps for which the variant learned from the whole model afterwards. */
  steps: z.int().min(0),
  parameters: z.int().min(1),
  /**
   * The bytes to open the model part by part and generate with it (see `neededMemory`), and those of one token's KV
   * cache.
   */
  memory: z.object({ model: bytes, token: bytes }),
  /** The loss in nats per token of the family's text. */
  loss: z.number(),
  /** The speed on the machine that made the variant. Only ratios say something about another machine. */
  tokensPerSecond: z.number().positive(),
  /** How sure the variant may be of what it writes, as measured against the whole model. */
  confidence: z.object({ margins: numbers, agreement: numbers, least: numbers }).optional(),
})

const family = z.object({
  /** The model that the family was made from. The hash covers its settings, tokenizer and parameters. */
  source: z.object({ name: text, sha256 }),
  weights: z.enum(weightFormats),
  /** Longest sequence, in tokens. */
  context: z.int().min(1),
  /** What the loss was measured on. */
  text: z.object({ source: z.string().max(4096), tokens: z.int() }),
  /** The variants, the largest first. There are none until `murmur shrink` has measured that one. */
  variants: z.array(variant).max(64),
})

/** A model in several sizes, in a folder of their files. */
export type Family = z.output<typeof family>
export type Variant = z.output<typeof variant>

/** The folder of a family, which its `family.json` stands for; undefined for any other path. @throws MurmurError `FORMAT_TOO_NEW` */
export async function familyFolder(path: string): Promise<string | undefined> {
  const folder = basename(path) === FILE ? dirname(path) : path
  // Most paths are no family, and have no such file.
  const found = await stat(join(folder, FILE)).catch(() => undefined)
  if (found) await refuseNewer('family', join(folder, FILE)) // `shrink --force` never reads it
  return found && folder
}

/**
 * Reads a folder's `family.json`.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readFamily(folder: string): Promise<Family> {
  const path = join(folder, FILE)
  const content = await readEditedFile(path).catch(failedTo('read the family', path))
  const result = family.safeParse(parseStored('family', path, content))
  if (result.success) return result.data
  const [issue] = result.error.issues
  const place = issue?.path.join('.') || 'its content'
  throw invalidFamily(path, `${place} is not what \`murmur shrink\` writes: ${issue?.message}`)
}

/**
 * Writes a folder's `family.json`.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeFamily(folder: string, content: Family): Promise<void> {
  const path = join(folder, FILE)
  const json = `${JSON.stringify({ version: FORMAT_VERSIONS.family, ...family.parse(content) }, null, 2)}\n`
  await saveFile(path, json, { what: 'write the family' })
}

export function invalidFamily(path: string, problem: string): MurmurError {
  const message = `The family ${path} cannot be used: ${problem}`
  return new MurmurError({ code: 'CHECKPOINT_INVALID', message, details: { path, problem } })
}
