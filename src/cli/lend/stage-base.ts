import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { isDirectory } from '../../run/checkpoint/open-checkpoint.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import { cacheModel } from '../../run/model-files/identify-models.ts'
import { ModelCache } from '../../run/model-files/model-cache.ts'
import type { BaseFile } from '../../run/specification/model-file-settings.ts'
import type { CommandContext } from '../command.ts'
import { showFetching } from '../progress/fetching.ts'

/**
 * Brings a run's base to a machine that lends one of its stages without having trained it. The checkpoint may come from
 * another peer, so its name for the base counts only as a local folder, and only the user's `source` reaches the Hub.
 * @throws MurmurError `MODEL_MISSING`; see `cacheModel`, which refuses a model with another hash than the run's
 */
export async function obtainBase(command: CommandContext, base: BaseFile, source: string | undefined): Promise<void> {
  if (source === undefined && (await isAtHand(base))) return
  if (source === undefined && !(await isDirectory(base.file))) {
    const message = `This machine has no blocks of the run's base, ${base.file}: name its Hub model, folder or GGUF file with --base`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { file: base.file, sha256: base.sha256 } })
  }
  await showFetching(command, init => cacheModel({ ...base, source: source ?? base.file }, new ModelCache(), init))
}

async function isAtHand(base: BaseFile): Promise<boolean> {
  return await describeBase(base).then(
    () => true,
    (error: unknown) => (isErrorCode(error, 'MODEL_MISSING') ? false : Promise.reject(error)),
  )
}
