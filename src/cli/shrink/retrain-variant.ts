import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { TokenizerConfig } from '../../compute/data/open-tokenizer.ts'
import { sha256Of } from '../../core/sha256.ts'
import { makeDirectory } from '../../core/storage.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import type { OpenedLanguageModel } from '../../peer/language-model/open-language-model.ts'
import type { Variant } from '../../pretrained/variants/family-file.ts'
import { retrainModel } from '../retrain-model.ts'

export interface RetrainVariantInit {
  name: string
  folder: string
  /** The whole model. */
  teacher: Pick<Variant, 'file' | 'sha256'>
  steps: number
  threads: number
  data?: readonly string[] | undefined
  /** Where other peers can help. @default trains alone */
  network?: NetworkInit | undefined
  onInvitation(invitation: string): void
  onProgress(task: string, done: number): void
}

/**
 * Lets a variant learn from the whole model. An interrupted run continues in its folder, which is gone once it has ended: with the same
 * teacher, steps and text, as any other run would make another model.
 * @throws MurmurError see `retrainModel`
 */
export async function retrainVariant(
  variant: OpenedLanguageModel,
  init: RetrainVariantInit,
  signal: AbortSignal,
): Promise<void> {
  const { name, folder, teacher, steps, threads, network, onInvitation, onProgress } = init
  const data = dataOf(variant, init.data)
  const own = join(folder, `retraining-${name}`)
  const run = sha256Of(JSON.stringify([teacher.sha256, steps, data.paths])).slice(0, 16)
  await makeDirectory(own)
  await removeFrom(own, entry => !entry.startsWith(run)) // it may continue in a numbered folder, as with --invite
  const task = (loss: string) => `retraining ${name}${loss}`
  onProgress(task(''), 0)
  await retrainModel(
    variant,
    {
      ...{ steps, data, threads, network, onInvitation },
      teacher: join(folder, teacher.file),
      directory: join(own, run),
      onProgress: (step, loss) => onProgress(task(`, loss ${loss.toFixed(2)}`), step / steps),
    },
    signal,
  )
  await rm(own, { recursive: true })
}

/** Deletes the interrupted runs of a family. The pattern spares what else is in a folder that the user chose. */
export async function removeRetraining(folder: string): Promise<void> {
  await removeFrom(folder, entry => /^retraining-minus-[\d.]+$/.test(entry))
}

async function removeFrom(folder: string, isUnwanted: (entry: string) => boolean): Promise<void> {
  const unwanted = (await readdir(folder)).filter(isUnwanted)
  await Promise.all(unwanted.map(entry => rm(join(folder, entry), { recursive: true })))
}

/** What a run says of its text; for a model from elsewhere the tokenizer is the teacher's. */
export function dataOf(
  { run }: OpenedLanguageModel,
  paths: readonly string[] | undefined,
): { paths: readonly string[] | undefined; tokenizer?: TokenizerConfig | undefined } {
  const data = run?.specification.data
  if (data?.kind !== 'text') return { paths }
  return { paths: paths ?? data.paths, tokenizer: run?.tokenizer }
}
