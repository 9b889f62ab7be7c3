import { readFile } from 'node:fs/promises'
import { moduleError } from '../../compute/models/module-error.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { FORMER_PACKAGE } from './model-file.ts'

const IMPORT = new RegExp(`^\\s*(?:import\\b[^'"\\n]*|\\}\\s*)from\\s*['"]${FORMER_PACKAGE}['"]`, 'm')

/**
 * Refuses the package's name of release 0.1 in the model file of a new run. The loader resolves that name only because
 * a stored run pins the hash of its file.
 * @param stored reads the runs of the directory that the command starts in
 * @throws MurmurError `MODEL_INVALID`
 */
export async function refuseFormerPackage(
  path: string,
  sha256: string,
  stored: () => Promise<readonly RunSpecification[]>,
): Promise<void> {
  if (!IMPORT.test(await readFile(path, 'utf8'))) return
  if ((await stored()).some(({ model }) => model.kind === 'module' && model.sha256 === sha256)) return
  throw moduleError(path, `it imports '${FORMER_PACKAGE}': import 'murmur-mesh' instead`)
}
