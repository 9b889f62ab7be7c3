import { existsSync } from 'node:fs'
import { locateModule } from '../../compute/models/load-module.ts'
import { isInRunDirectory, mayBeReceived, runPaths } from '../checkpoint/run-directory.ts'
import { bringsOwnData, dataFiles } from '../specification/data-files.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * Stands in for the data record, which releases up to 0.2.0 did not write. The paths in their specification are this
 * user's own only if the run was founded in this directory: a received one could name any file of this machine.
 * @param model the file of a custom model, if the user has named one
 */
export function foundersFiles(
  directory: string,
  run: RunSpecification,
  model: string | undefined,
): { data?: readonly string[] | undefined; model?: string | undefined } {
  const { specification, runKey } = runPaths(directory)
  if (!isInRunDirectory(specification) || (mayBeReceived(specification) && !existsSync(runKey))) return {}
  const files = dataFiles(run)
  return {
    data: files.length > 0 && !bringsOwnData(run) ? files : undefined,
    model: run.model.kind === 'module' && !model ? locateModule(run.model.module, '.') : undefined,
  }
}
