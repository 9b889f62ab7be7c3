import { join } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MOST_BYTES } from '../../core/files/read-small-file.ts'
import { failedTo, ignoreErrno } from '../../core/files/storage.ts'
import { invalidModel } from '../invalid-model.ts'
import { tagWholeFloat } from './config-floats.ts'

const objectSchema = z.record(z.string(), z.unknown())

/** Reads a file of a model's folder; undefined if it is missing. @throws MurmurError `STORAGE_FAILED` */
export async function readText(folder: string, name: string): Promise<string | undefined> {
  const path = join(folder, name)
  return await readEditedFile(path, MOST_BYTES.long)
    .catch(ignoreErrno('ENOENT', 'ENOTDIR'))
    .catch(failedTo('read', path))
}

/**
 * Reads a JSON object from a file of a model's folder. It is empty if the file is missing.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readJson(
  folder: string,
  name: string,
  reviver?: typeof tagWholeFloat,
): Promise<Readonly<Record<string, unknown>>> {
  const text = await readText(folder, name)
  try {
    return text === undefined
      ? {}
      : objectSchema.parse(JSON.parse(name === 'config.json' ? tagInfinity(text) : text, reviver))
  } catch (cause) {
    // The parser's message may also quote the file.
    const line = /\(line (\d+) column \d+\)$/.exec((cause as Error).message)?.[1]
    throw invalidModel(
      folder,
      `expected an object in JSON in ${name}${line ? `, but line ${line} is not valid` : ''}`,
      cause,
    )
  }
}

/**
 * Reads a config.json to pass on to transformers, with its whole floats tagged: see config-floats.ts.
 * @throws MurmurError as `readJson`
 */
export const readTaggedConfig = (folder: string): ReturnType<typeof readJson> =>
  readJson(folder, 'config.json', tagWholeFloat)

/** Rewrites a bare `Infinity`, which transformers 4 wrote into the configs of Mamba models, as version 5 spells it. */
const tagInfinity = (json: string): string =>
  json.replaceAll(/"(?:[^"\\]|\\.)*"?|-?Infinity/g, found =>
    found.startsWith('"') ? found : `{"__float__":"${found}"}`,
  )
