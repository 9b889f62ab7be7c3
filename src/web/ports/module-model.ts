import type { ModuleFile } from '../../compute/models/load-module.ts'
import type { Model } from '../../compute/models/model.ts'
import { MurmurError } from '../../core/errors.ts'

export function locateModule(module: string): string {
  throw refused(module)
}

export async function openModule({ path }: ModuleFile): Promise<Model> {
  throw refused(path)
}

/** Creates the error for a model that is a module. A browser does not run those, since each is somebody's program. */
function refused(path: string): MurmurError {
  return new MurmurError({
    code: 'MODEL_MISSING',
    message: `A browser does not run the model file ${path}: join this run with \`murmur join\``,
    details: { path },
  })
}
