import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { declarations } from '../../src/core/mesh/protocols.ts'

/** Loads every module that declares a protocol or topic. */
export async function allDeclarations(): Promise<ReturnType<typeof declarations>> {
  const source = join(import.meta.dirname, '../../src')
  for (const path of globSync('**/*.ts', { cwd: source }).map(file => join(source, file)))
    if (/declare(Protocol|Topic)\(/.test(readFileSync(path, 'utf8'))) await import(pathToFileURL(path).href)
  return declarations()
}
