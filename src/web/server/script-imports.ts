import type { PackedFile } from './packed-file.ts'

const IMPORTS = {
  /** What a script loads before it runs. */
  static: /(?:from|import)"\.(\/[^"]+)"/g,
  /** Also what it may load later. */
  all: /(?:from|import)\(?"\.(\/[^"]+)"/g,
} as const

/** Lists the paths of a bundled script and of all that it imports, directly or not. */
export async function withImports(
  entry: string,
  packed: ReadonlyMap<string, PackedFile>,
  which: keyof typeof IMPORTS,
): Promise<Set<string>> {
  const paths = new Set(packed.has(entry) ? [entry] : [])
  for (const path of paths) {
    const { bytes } = await packed.get(path)!.read('identity')
    for (const [, name] of Buffer.from(bytes).toString().matchAll(IMPORTS[which])) paths.add(name!)
  }
  return paths
}
