import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Redaction } from '../../compute/data/personal/redaction.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import type { Variant } from '../../pretrained/variants/family-file.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'
import { withReading, withRemembered } from '../../run/own-data/site-data.ts'
import { checkpointData } from '../../run/own-data/stored-data.ts'
import { type RedactionOptions, redactionOf } from '../options.ts'
import { retrainModel } from './retrain-model.ts'

export interface RetrainVariantInit extends RedactionOptions {
  name: string
  folder: string
  /** The file of the whole model, which the variant learns from. */
  teacher: Pick<Variant, 'file' | 'sha256'>
  steps: number
  threads: number
  data?: readonly string[] | undefined
  /** The network on which other peers can help. @default trains alone */
  network?: NetworkInit | undefined
  onInvitation(invitation: string): void
  onProgress(task: string, done: number): void
}

/**
 * Distils the whole model into a pruned variant. An interrupted run resumes from its folder, which is deleted at the
 * end. It resumes only with the same teacher, steps and text, as any other run would make another model.
 * @throws MurmurError see `retrainModel`
 */
export async function retrainVariant(
  variant: OpenedLanguageModel,
  init: RetrainVariantInit,
  signal: AbortSignal,
): Promise<void> {
  const { name, folder, teacher, steps, threads, network, onInvitation, onProgress } = init
  const { redaction, ...data } = await dataOf(variant, init.data)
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
      reading: withRemembered({ reading: { redaction: await redactionOf(init) } }, { reading: { redaction } }).reading,
      keepsDetails: init.redact === false,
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

/**
 * Returns the data settings for distillation: this site's text of the model's run, and how it is read. For a pretrained
 * model it returns only the paths, and the tokenizer is the teacher's.
 */
export async function dataOf(
  { run, path }: OpenedLanguageModel,
  paths: readonly string[] | undefined,
): Promise<Partial<TextConfig> & { redaction?: Redaction | undefined }> {
  const data = run?.specification.data
  if (!run || data?.kind !== 'text') return { paths: paths && [...paths] }
  const own = await checkpointData({ ...run, path }, { data: paths })
  const { fields, columns, format, trainLabels, system } = withReading(data, own.reading)
  return {
    paths: [...(own.data ?? data.paths)],
    fields,
    columns,
    format,
    trainLabels,
    system,
    tokenizer: run.tokenizer,
    redaction: own.reading?.redaction,
  }
}
