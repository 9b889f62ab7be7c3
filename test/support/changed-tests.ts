import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'

/** The files that differ from a Git revision, whether committed, edited, deleted or new. Paths are relative to `root`. */
export function changedFiles(root: string, revision: string): string[] {
  const git = (...args: string[]): string[] =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0').filter(Boolean)
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--relative', revision, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

/** A relative import that loads a module. dependency-cruiser finds the same ones, but needs eight seconds for that. */
const IMPORT = /(?:^(?:import|export) (?!type )(?:[^'"]* from )?|\bimport\(\s*)'(\.[^']+)'/gm

/** Maps each file that the tests load to the files that import it. Imports of types run nothing, and do not count. */
function importersOf(root: string, tests: readonly string[]): Map<string, string[]> {
  const importers = new Map(tests.map(test => [test, [] as string[]]))
  for (const file of importers.keys()) {
    // A deleted file cannot be read, but its importers must run.
    if (!existsSync(join(root, file))) continue
    for (const [, specifier] of readFileSync(join(root, file), 'utf8').matchAll(IMPORT)) {
      const target = posix.join(posix.dirname(file), specifier!)
      importers.set(target, [...(importers.get(target) ?? []), file])
    }
  }
  return importers
}

/** The tests that have changed, or that import a changed file through any number of others. */
export function testsImporting(root: string, tests: readonly string[], changed: readonly string[]): string[] {
  const importers = importersOf(root, tests)
  const affected = new Set(changed)
  for (const file of affected) for (const importer of importers.get(file) ?? []) affected.add(importer)
  return tests.filter(file => affected.has(file))
}

/**
 * For each changed file, the test of the same path below test/unit. A file without one gets the test of the nearest
 * file that imports it, or the tests that import it themselves, whichever are fewer imports away.
 */
export function nearestTests(root: string, tests: readonly string[], changed: readonly string[]): string[] {
  const importers = importersOf(root, tests)
  const ownTest = (file: string): string => file.replace(/^src\/(.*)\.ts$/, 'test/unit/$1.test.ts')
  const nearest = changed.flatMap(file => {
    const seen = new Set<string>()
    for (let level = [file]; level.length > 0; ) {
      const found = level.map(ownTest).filter(test => tests.includes(test))
      if (found.length > 0) return found
      for (const each of level) seen.add(each)
      level = [...new Set(level.flatMap(each => importers.get(each) ?? []))].filter(each => !seen.has(each))
    }
    return []
  })
  return tests.filter(test => nearest.includes(test))
}
