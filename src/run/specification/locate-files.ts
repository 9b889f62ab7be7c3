import { existsSync, globSync, realpathSync } from 'node:fs'
import { dirname, isAbsolute, resolve } from 'node:path'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import { isInRunDirectory } from '../checkpoint/run-directory.ts'
import type { Override } from './overrides.ts'
import type { RunSpecification } from './schema.ts'

export interface PathReport {
  line(text: string): void
  warn(text: string): void
}

interface FileOrigin {
  /** The path of the settings file. */
  path?: string | undefined
  overrides?: readonly Override[]
  /** The files of `--data`, which replace the file's data paths. */
  data?: readonly string[] | undefined
}

/**
 * Resolves a path in a settings file. It stays as written if the working directory has it, else it may be beside that
 * file.
 */
export function locateFile(written: string, settingsPath: string, report?: PathReport): string {
  const folder = resolve(dirname(settingsPath))
  if (written === shippedText || isAbsolute(expandHome(written)) || folder === process.cwd()) return written
  const [here, beside] = [firstMatch(written, '.'), firstMatch(written, folder)]
  if (here && beside && here !== beside) {
    report?.warn(`${written} is both in the working directory and beside ${settingsPath}: reading ${resolve(written)}`)
  } else if (here ?? beside) report?.line(`Reading ${written} from ${resolve(here ? '.' : folder, written)}`)
  return beside && !here ? resolve(folder, written) : written
}

function firstMatch(pattern: string, cwd: string): string | undefined {
  const matches = existsSync(resolve(cwd, pattern)) ? [pattern] : globSync(pattern, { cwd })
  const first = matches.map(match => resolve(cwd, match)).find(existsSync)
  return first && realpathSync(first)
}

/**
 * Applies `locateFile` to every path of a run. Paths enter a run's id, so callers go on using the given specification
 * for a run that can be resumed.
 */
export function locateFiles(
  given: RunSpecification,
  { path, overrides = [], data: own }: FileOrigin,
  report: PathReport,
): RunSpecification {
  // A peer may have written that file, and keys lie beside it.
  if (path === undefined || isInRunDirectory(path)) return given
  const found = new Map<string, string>()
  const locate = (key: string, written: string): string => {
    const isTyped = overrides.some(each => `${key}.`.startsWith(`${each.key}.`) && each.value.includes(written))
    if (!found.has(written)) found.set(written, isTyped ? written : locateFile(written, path, report))
    return found.get(written)!
  }
  const withFile = <T extends { file: string }>(key: string, named: T): T => ({
    ...named,
    file: locate(`${key}.file`, named.file),
  })
  const { base, teacher } = given
  const models = {
    ...(base && { base: withFile('base', base) }),
    ...(teacher && { teacher: withFile('teacher', teacher) }),
  }
  const data = { ...given.data }
  if (data.kind === 'text') {
    if (!own) data.paths = data.paths.map(each => locate('data.paths', each))
    if (data.tokenizer.kind === 'file') data.tokenizer = withFile('data.tokenizer', data.tokenizer)
  } else if (!own) {
    data.images = locate('data.images', data.images)
    data.labels &&= locate('data.labels', data.labels)
  }
  return { ...given, ...models, data }
}
