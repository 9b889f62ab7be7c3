import { existsSync } from 'node:fs'
import { commandName } from '../../core/command-name.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { splitShardName } from '../../core/model/shard-layout.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { familyFolder } from '../../pretrained/variants/family-file.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import type { Reporter } from '../context.ts'

/** Opens the checkpoint of a run with `stages`; undefined for any other model. @throws MurmurError see `openCheckpoint` */
export async function stagedCheckpoint(
  output: Pick<Reporter, 'warn'>,
  path: string,
): Promise<OpenedCheckpoint | undefined> {
  if (!existsSync(path) || (await isGguf(path)) || (await modelFolderOf(path)) || (await familyFolder(path)))
    return undefined
  const { openCheckpoint } = await import('../../run/checkpoint/open-checkpoint.ts')
  const opened = await openCheckpoint(path, ({ message }) => output.warn(message))
  return opened.specification.stages === undefined ? undefined : opened
}

/**
 * Makes a handler for the failure to open a whole model. Where that is because this machine holds only one stage of the base, it says how
 * to answer through the hosts instead.
 */
export const adviseBorrowing =
  (path: string) =>
  async (error: unknown): Promise<never> => {
    const isIncomplete = isErrorCode(error, 'MODEL_MISSING') || (isErrorCode(error, 'USAGE') && error.details.missing)
    // Warnings are left out, because the checkpoint is opened only to explain the error.
    const opened = isIncomplete ? await stagedCheckpoint({ warn() {} }, path) : undefined
    const base = opened?.specification.base
    if (!opened || !base?.index) throw error
    const { cachedModelPath } = await import('../../run/model-files/cached-model-path.ts')
    const { ModelCache } = await import('../../run/model-files/model-cache.ts')
    const hasShards = await new ModelCache().indexes.has(base.index)
    // Borrowing helps only if the cache has shards of the base, but not the whole. A failure to find that is expected.
    if (!hasShards || (await cachedModelPath(base).catch(() => undefined))) throw error
    const { heldIndex } = await import('../../run/model-files/held-stage.ts')
    if (heldIndex(opened) > 0) throw notAtSite(path, splitShardName('stage', heldIndex(opened)))
    const later = Array.from({ length: opened.specification.stages! - 1 }, (_, i) => splitShardName('stage', i + 1))
    const flags = later.map(name => `--borrow '<invitation of ${name}>'`).join(' ')
    const message = `This machine holds only stage-0 of ${base.file}, so the model answers through the other hosts. On a host of ${later.join(' and one of ')}, run \`${commandName()} lend <its run directory>\`, which prints an invitation. Then repeat this command with ${flags}`
    throw new MurmurError({ code: 'USAGE', message, details: { path, needs: 'borrow', stages: later } })
  }

export function notAtSite(path: string, stage: string): MurmurError {
  const message = `${path} holds ${stage}, and only a host of stage-0 reads and writes text. Run \`${commandName()} lend ${path}\` here, and this command at a site, with --borrow and the invitation that \`lend\` prints`
  return new MurmurError({ code: 'USAGE', message, details: { path, stage } })
}
