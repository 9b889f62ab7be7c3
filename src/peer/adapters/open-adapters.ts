import { MurmurError } from '../../core/errors.ts'
import type { OpenedLanguageModel } from '../language-model/open-language-model.ts'
import { modelHash } from '../model-files/converted-folder.ts'
import { type OpenedAdapter, openAdapter } from './open-adapter.ts'

/**
 * Opens several adapters for one model.
 * @param paths run directories or checkpoints
 * @param onProblem called for each damaged checkpoint that was passed over
 * @returns them by the names of their runs
 * @throws MurmurError `USAGE` for two models with the same name; see `openAdapter`
 */
export async function openAdapters(
  paths: readonly string[],
  { name, path, model }: Pick<OpenedLanguageModel, 'name' | 'path' | 'model'>,
  onProblem: (problem: MurmurError) => void,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, OpenedAdapter>> {
  const base = { path, sha256: await modelHash(path, signal), model }
  const adapters = new Map<string, OpenedAdapter>()
  for (const place of paths) {
    const adapter = await openAdapter(place, base, onProblem)
    if (adapter.name === name || adapters.has(adapter.name))
      throw usage(`Expected models of different names, got two that are called ${adapter.name}`)
    adapters.set(adapter.name, adapter)
  }
  return adapters
}

function usage(message: string): MurmurError {
  return new MurmurError({ code: 'USAGE', message })
}
