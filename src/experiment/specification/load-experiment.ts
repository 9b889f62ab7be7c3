import { readdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { closest, distance } from 'fastest-levenshtein'
import { stringify } from 'yaml'
import { isWheel, requireEngine } from '../../core/distribution.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { migrateExperiment } from '../../run/migrations/experiment.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { readYamlFile } from '../../run/specification/read-yaml-file.ts'
import { type Experiment, readExperiment } from './experiment.ts'
import { type ExperimentFile, MAXIMUM_BYTES } from './experiment-schema.ts'

const FOLDER = fileURLToPath(new URL('../../../experiments/', import.meta.url))

/** Names of the built-in experiments. */
export async function shippedExperiments(): Promise<string[]> {
  if (isWheel) return []
  const files = await readdir(FOLDER)
  return files.flatMap(file => (file.endsWith('.yaml') ? file.slice(0, -'.yaml'.length) : [])).toSorted()
}

/**
 * Reads an experiment from an object, a built-in one by its name, or any other by its path.
 * @param overrides settings with priority over those of every arm
 * @throws MurmurError `USAGE` if it does not exist, `SPECIFICATION_INVALID`
 */
export function loadExperiment(
  source: ExperimentFile | string,
  overrides: readonly Override[] = [],
): Promise<Experiment> {
  return typeof source === 'string' ? loadFile(source, overrides) : loadObject(source, overrides)
}

/** An object becomes the text that the report shows. Its author never saw that, so an error names no line of it. */
async function loadObject(file: ExperimentFile, overrides: readonly Override[]): Promise<Experiment> {
  const text = stringify(file, { aliasDuplicateObjects: false }) ?? ''
  return await readExperiment(text, 'experiment', { overrides }).catch((error: unknown) => {
    if (!isErrorCode(error, 'SPECIFICATION_INVALID')) throw error
    const { path: _, line: __, column: ___, ...details } = error.details
    throw new MurmurError({ code: error.code, message: error.message.replace(/^experiment:\d+:\d+: /, ''), details })
  })
}

async function loadFile(nameOrPath: string, overrides: readonly Override[]): Promise<Experiment> {
  const names = await shippedExperiments()
  const path = names.includes(nameOrPath) ? `${FOLDER}${nameOrPath}.yaml` : nameOrPath
  const text = await readYamlFile(path, MAXIMUM_BYTES).catch((cause: NodeJS.ErrnoException) => {
    if (cause instanceof MurmurError) throw cause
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
  return await readExperiment(migrateExperiment(text, path), path === nameOrPath ? path : `${nameOrPath}.yaml`, {
    overrides,
    folder: dirname(path),
  })
}

/** Suggests a name that differs in at most two fifths of the letters, as is done for keys of a specification. */
function suggestion(name: string, names: readonly string[]): string {
  const near = closest(name.toLowerCase(), names)
  return distance(name.toLowerCase(), near) <= Math.ceil(name.length * 0.4) ? ` (did you mean ${near}?)` : ''
}
