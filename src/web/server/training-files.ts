import type { Backend } from '../api/page-protocol.ts'
import type { PackedFile } from './packed-file.ts'
import { RUNTIME_PATHS } from './runtime-paths.ts'
import { withImports } from './script-imports.ts'

/** Lists the code that a page still has to load when its button is pressed. */
export async function trainingFiles(packed: ReadonlyMap<string, PackedFile>, backend: Backend): Promise<PackedFile[]> {
  // The trainer loads the scripts that it shares with the peer again, where the browser caches nothing.
  const trainer = await withImports('/trainer.js', packed, 'static')
  // Samples are written on the processor, whatever trains.
  const paths = new Set([...trainer, ...RUNTIME_PATHS.cpu, ...RUNTIME_PATHS[backend]])
  return [...paths].flatMap(path => packed.get(path) ?? [])
}
