import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Surface } from './surface.ts'

/** Adds the Python client's names and arguments. Any Python from 3.10 on can list them, without packages. */
export function addPythonFacts(surface: Surface, root: string): void {
  const python = process.env.MURMUR_TEST_PYTHON ?? 'python3'
  const listed = execFileSync(python, ['-B', join(root, 'python/api_surface.py')], { encoding: 'utf8' })
  for (const [path, facts] of JSON.parse(listed) as [string, string[]][]) surface.add(`python ${path}`, ...facts)
}
