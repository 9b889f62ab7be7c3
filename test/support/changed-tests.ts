import { execFileSync } from 'node:child_process'
import { posix } from 'node:path'
import { cruise, type ICruiseResult } from 'dependency-cruiser'

/** The files that differ from a Git revision, whether committed, edited, deleted or new. Paths are relative to `root`. */
export function changedFiles(root: string, revision: string): string[] {
  const git = (...args: string[]): string[] =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0').filter(Boolean)
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--relative', revision, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

/** The tests that have changed, or that import a changed file through any number of others. Imports of types run nothing, and do not count. */
export async function testsImporting(
  root: string,
  tests: readonly string[],
  changed: readonly string[],
): Promise<string[]> {
  if (changed.length === 0) return []
  const { output } = await cruise([...tests], {
    baseDir: root,
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
  })
  const imports = (output as ICruiseResult).modules.flatMap(({ source, dependencies }) =>
    dependencies
      .filter(({ dependencyTypes }) => !dependencyTypes.some(type => type === 'type-only' || type === 'type-import'))
      // A deleted file cannot be resolved, but its importers must run.
      .map(({ couldNotResolve, module, resolved }) => ({
        source,
        target: couldNotResolve ? posix.join(posix.dirname(source), module) : resolved,
      })),
  )
  const importers = Map.groupBy(imports, ({ target }) => target)
  const affected = new Set(changed)
  for (const file of affected) for (const { source } of importers.get(file) ?? []) affected.add(source)
  return tests.filter(file => affected.has(file))
}
