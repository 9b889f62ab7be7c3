import { readdir } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { closest, distance } from 'fastest-levenshtein'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { isWheel, requireEngine } from '../../core/distribution.ts'
import { MurmurError } from '../../core/errors.ts'
import { type Experiment, readExperiment } from '../../experiment/specification/experiment.ts'
import type { Override } from '../../run/specification/overrides.ts'

const FOLDER = fileURLToPath(new URL('../../../experiments/', import.meta.url))

/** Names of the built-in experiments. */
export async function shippedExperiments(): Promise<string[]> {
  if (isWheel) return []
  const files = await readdir(FOLDER)
  return files.flatMap(file => (file.endsWith('.yaml') ? file.slice(0, -'.yaml'.length) : [])).toSorted()
}

/**
 * Reads a built-in experiment by name, or any other by its path.
 * @param overrides settings of the run, with priority over those of every arm
 * @throws MurmurError `USAGE` if it does not exist, `SPECIFICATION_INVALID`
 */
export async function loadExperiment(nameOrPath: string, overrides: readonly Override[] = []): Promise<Experiment> {
  const names = await shippedExperiments()
  const path = names.includes(nameOrPath) ? `${FOLDER}${nameOrPath}.yaml` : nameOrPath
  const text = await readEditedFile(path).catch((cause: NodeJS.ErrnoException) => {
    if (/^[\w-]+$/.test(nameOrPath)) requireEngine('`experiment`')
    throw new MurmurError({
      code: 'USAGE',
      message:
        cause.code === 'ENOENT'
          ? `No file or built-in experiment is called ${nameOrPath}${suggestion(nameOrPath, names)}; built in are ${names.join(', ') || 'none'}`
          : `Could not read ${nameOrPath}: ${cause.message}`,
      details: { path: nameOrPath },
      cause,
    })
  })
  return await readExperiment(text, path === nameOrPath ? path : `${nameOrPath}.yaml`, overrides)
}

/** Suggests a name that differs in at most two fifths of the letters, as is done for keys of a specification. */
function suggestion(name: string, names: readonly string[]): string {
  const near = closest(name.toLowerCase(), names)
  return distance(name.toLowerCase(), near) <= Math.ceil(name.length * 0.4) ? ` (did you mean ${near}?)` : ''
}
