import { existsSync, globSync, readdirSync, realpathSync, type Stats, statSync } from 'node:fs'
import { basename, isAbsolute, join, relative, resolve, sep } from 'node:path'
import { MurmurError } from '../../../core/errors.ts'
import { expandHome } from '../../../core/files/home-directory.ts'
import type { CorpusDocument, SkippedFile } from '../documents/corpus-document.ts'
import { requireRealPaths, shippedText } from './placeholders.ts'
import { notData, RunFiles } from './run-files.ts'
import { shippedTextFolder } from './shipped-files.ts'

/** A character with a special meaning in a glob. */
const GLOB = /[*?[\]{}()!+@]/

type OnSkip = (file: SkippedFile) => void
type IsData = (path: string) => boolean

/**
 * Finds the documents for files, folders and globs, in the order of `paths` and sorted by name within each. Machines
 * with the same files in different folders therefore see the same corpus. A folder includes all files below it except
 * hidden ones and those in `node_modules` or in run directories. Links are followed, and a file that several paths lead
 * to counts once.
 * @param directory base of relative paths
 * @param onSkip called for each file or folder that is empty, unreadable or reached twice
 * @throws MurmurError `CORPUS_MISSING` for a path that names no file with text in it; `USAGE` for one that names a
 * run's files
 */
export function findDocuments(
  paths: readonly string[],
  directory: string,
  onSkip: OnSkip = () => {},
): CorpusDocument[] {
  requireRealPaths(paths)
  const seen = new Map<string, string>()
  const isNew = ({ path }: CorpusDocument): boolean => {
    const real = realpathSync.native(path)
    const first = seen.get(real)
    if (first === undefined) seen.set(real, path)
    else if (first !== path) onSkip({ path, reason: 'reached twice through links' })
    return first === undefined
  }
  const found = paths.flatMap(path => {
    const start = startOf(path, directory)
    const runs = new RunFiles(start)
    if (runs.has(start)) throw notData(path)
    let hasRuns = false
    const isData = (each: string): boolean => {
      const isOfRun = runs.has(each)
      hasRuns ||= isOfRun
      return !isOfRun
    }
    const documents = documentsAt(expandHome(path), directory, isData, onSkip)
    // After the first start, a shell expands `--data *` to the folder of runs too.
    if (documents.length === 0 && !hasRuns) throw missing(path, directory)
    return documents.filter(isNew)
  })
  if (found.length === 0 && paths[0] !== undefined) throw notData(paths[0])
  return found
}

/**
 * Refuses data paths that name the folder which is about to become the run directory.
 * @throws MurmurError `USAGE`
 */
export function requireApart(paths: readonly string[], runDirectory: string): void {
  const same = paths.find(path => !path.startsWith('hf://') && startOf(path, '.') === resolve(runDirectory))
  if (same !== undefined) throw notData(same)
}

/** Returns the file or folder that a path names, or else the fixed folders of the glob that it may be. */
function startOf(given: string, directory: string): string {
  if (given === shippedText) return shippedTextFolder
  const path = expandHome(given)
  const absolute = resolve(directory, path)
  return existsSync(absolute) || !GLOB.test(path) ? absolute : resolve(directory, fixedFolders(path))
}

function documentsAt(path: string, directory: string, isData: IsData, onSkip: OnSkip): CorpusDocument[] {
  const absolute = path === shippedText ? shippedTextFolder : resolve(directory, path)
  // A path that names no file may still be a glob.
  const stats = attempt(absolute, statOf, () => {})
  if (stats?.isFile())
    return stats.size > 0 ? [{ path: absolute, name: basename(absolute), bytes: stats.size, isNamed: true }] : []
  if (stats?.isDirectory()) return described([...filesBelow(absolute, new Set(), isData, onSkip)], absolute, onSkip)
  const fixed = fixedFolders(path)
  const base = resolve(directory, fixed)
  const found = globSync(path.slice(fixed.length), { cwd: base, exclude: each => basename(each) === 'node_modules' })
  return described(found.map(match => join(base, match)).filter(isData), base, onSkip)
}

/**
 * Yields the files below a folder. @param visited the real paths of the folders seen so far, to which links may lead
 * back
 */
function* filesBelow(folder: string, visited: Set<string>, isData: IsData, onSkip: OnSkip): Generator<string> {
  const real = realpathSync.native(folder)
  if (visited.has(real)) return onSkip({ path: folder, reason: 'reached twice through links' })
  visited.add(real)
  for (const name of attempt(folder, each => readdirSync(each).sort(), onSkip) ?? []) {
    if (name.startsWith('.') || name === 'node_modules') continue
    const path = join(folder, name)
    if (!isData(path)) continue
    // `described` reports an unreadable path later.
    if (attempt(path, statOf, () => {})?.isDirectory()) yield* filesBelow(path, visited, isData, onSkip)
    else yield path
  }
}

function described(paths: readonly string[], base: string, onSkip: OnSkip): CorpusDocument[] {
  const documents = paths.flatMap(path => {
    const stats = attempt(path, statOf, onSkip)
    if (!stats || stats.isDirectory()) return []
    if (stats.isFile() && stats.size > 0)
      return { path, name: relative(base, path).split(sep).join('/'), bytes: stats.size }
    onSkip({ path, reason: stats.isFile() ? 'empty' : 'not a regular file' })
    return []
  })
  return documents.toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

const statOf = (path: string): Stats => statSync(path)

function attempt<T>(path: string, read: (path: string) => T, onSkip: OnSkip): T | undefined {
  try {
    return read(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const reason = code === 'ENOENT' || code === 'ELOOP' ? 'broken link' : `unreadable, ${code}`
    onSkip({ path, reason: path.includes('\ufffd') ? 'name is not UTF-8' : reason })
    return undefined
  }
}

/** The folders of a glob before its first special character: names of documents are relative to them. */
function fixedFolders(pattern: string): string {
  const special = pattern.search(GLOB)
  const fixed = special < 0 ? pattern : pattern.slice(0, special)
  return fixed.slice(0, Math.max(fixed.lastIndexOf('/'), fixed.lastIndexOf(sep)) + 1)
}

function missing(path: string, directory: string): MurmurError {
  if (path.startsWith('hf://')) {
    const message = `Only --data, and data.paths in \`murmur start\` and \`murmur train\`, download a Hub data set: give a local copy of ${path}`
    return new MurmurError({ code: 'CORPUS_MISSING', message, details: { path } })
  }
  const where = isAbsolute(path) ? '' : ` in ${directory}`
  const [, name] = /^(?:https:\/\/huggingface\.co\/datasets\/)?(\w[\w.-]*\/\w[\w.-]*)$/.exec(path) ?? []
  const hint =
    name && !/\.[a-z]+$/i.test(name) ? `; for a data set on the Hugging Face Hub, write hf://datasets/${name}` : ''
  const isAbsent = !GLOB.test(path) && !existsSync(resolve(directory, expandHome(path)))
  const cause = isAbsent ? 'there is no such file or folder; ' : ''
  return new MurmurError({
    code: 'CORPUS_MISSING',
    message: `No text at data path ${JSON.stringify(path)}${where}: ${cause}expected a file, a folder or a glob with at least one non-empty file, or ${shippedText}${hint}`,
    details: { path, directory },
  })
}
