import { dirname, join } from 'node:path'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { BASE_FOLDER } from '../../pretrained/huggingface/read-peft.ts'
import type { PeftBase } from '../../pretrained/huggingface/write-peft.ts'
import { hubNameOf } from '../../pretrained/locate-model.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import { streamModel } from '../../pretrained/streamed-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { cachedModelPath } from '../../run/model-files/cached-model-path.ts'
import { modelHash } from '../../run/model-files/converted-folder.ts'
import { readSources } from '../../run/model-files/model-sources.ts'
import type { TaskContext } from '../context.ts'
import { ownDtype, writeModelFolder } from './write-model-folder.ts'

/**
 * Finds the name by which PEFT loads an adapter's base. Where there is none, as for a joiner whose founder has a
 * folder, the base is written into the adapter's folder.
 * @returns the name, and the paths written
 */
export async function provideBase(
  { output, signal, staged }: TaskContext & { staged: StagedFiles },
  folder: string,
  checkpoint: OpenedCheckpoint,
): Promise<{ base?: PeftBase; files: string[] }> {
  const base = await namedBase(checkpoint, signal)
  if (base) return { base, files: [] }
  const lacking = (reason: string): { files: [] } => {
    output.warn(`${folder} names no base, because ${reason}: load it with PeftModel.from_pretrained(base, folder)`)
    return { files: [] }
  }
  const name = join(folder, BASE_FOLDER)
  try {
    const model = await streamModel(await describeGguf(await cachedModelPath(checkpoint.specification.base!)))
    // An adapter is passed on more freely than such a model.
    if (model.siteExpert) return lacking("its base holds a site's expert")
    const files = await writeModelFolder(name, model, undefined, signal, ownDtype(model), staged)
    output.line(`The base has no name that PEFT can load here, so it comes with the adapter, in ${name}`)
    return { base: { name }, files }
  } catch (error) {
    if (isErrorCode(error, 'MODEL_MISSING')) return lacking('this machine does not have all of it')
    if (isErrorCode(error, 'USAGE')) return lacking('transformers cannot load it')
    throw error
  }
}

/**
 * Returns the base's repository on the Hub, or this user's folder if that still holds it. PEFT cannot load a GGUF file.
 * A joiner knows only the name in the specification, not the commit.
 */
async function namedBase(
  { path, specification }: OpenedCheckpoint,
  signal: AbortSignal,
): Promise<PeftBase | undefined> {
  const { file, sha256 } = specification.base!
  const { base: known } = await readSources(join(dirname(path), '..'))
  const source = known?.sha256 === sha256 ? known.source : undefined
  const hub = hubNameOf(source ?? file)
  if (hub) return hub.file === undefined ? { name: hub.repository, revision: hub.revision } : undefined
  const folder = source && (await modelFolderOf(source))
  if (!folder) return undefined
  const found = await modelHash(folder, signal, sha256).catch((error: unknown) => {
    // A folder that can no longer be read does not hold the base.
    if (!(error instanceof MurmurError) || signal.aborted) throw error
  })
  return found === sha256 ? { name: folder } : undefined
}
