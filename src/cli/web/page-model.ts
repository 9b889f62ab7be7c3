import { mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { hashFile } from '../../core/hash-file.ts'
import { type PlannedGguf, planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import {
  type TrainedLanguageModel,
  type TrainedModelInit,
  trainedLanguageModel,
} from '../../run/model/trained-language-model.ts'
import type { ModelFile, NewestModel, PageModel } from '../../web/server/model-routes.ts'
import type { CommandContext } from '../command.ts'

/** The milliseconds for which written files are reused, so that pages that come together load the same ones. */
const NEWEST_MS = 60_000

/** The size in int8 from which a file in int4 is offered too. For a smaller model it would save little. */
const LARGE = 16 << 20

/**
 * Offers the model that a peer trains as GGUF files, for browsers that generate with it. The files are written when a
 * page asks, and deleted when `resources` are disposed of.
 */
export function newestModel(
  { clock, signal }: Pick<CommandContext, 'clock' | 'signal'>,
  trained: TrainedModelInit,
  resources: AsyncDisposableStack,
): NewestModel {
  let opening: Promise<TrainedLanguageModel> | undefined
  let folder: string | undefined
  let written = 0
  let newest: { since: number; model: Promise<PageModel> } | undefined
  resources.defer(async () => {
    // This only waits for the writing to end. The page that asked gets any failure.
    await newest?.model.catch(() => {})
    if (folder !== undefined) await rm(folder, { recursive: true, force: true })
  })

  async function write(): Promise<PageModel> {
    opening ??= trainedLanguageModel(trained).catch((error: unknown) => {
      opening = undefined // The next page that asks tries again.
      throw error
    })
    const model = await opening
    await model.read()
    folder ??= await mkdtemp(join(tmpdir(), 'murmur-page-'))
    const exact = await planGguf(model, 'int8')
    const name = join(folder, `${written++ % 2}`) // the last files may still be on their way to a page
    const files = [await writeFile(`${name}-int8.gguf`, exact, signal)]
    if (exact.bytes >= LARGE) files.push(await writeFile(`${name}-int4.gguf`, await planGguf(model, 'int4'), signal))
    return { name: model.name, files }
  }

  return async () => {
    const now = clock.now()
    if (newest && now - newest.since < NEWEST_MS) return await newest.model
    const last = newest?.model
    newest = { since: now, model: write().catch(error => last ?? Promise.reject(error)) } // training may have ended
    return await newest.model
  }
}

async function writeFile(path: string, planned: PlannedGguf, signal: AbortSignal): Promise<ModelFile> {
  await writeGguf(path, planned, signal)
  return { path, bytes: (await stat(path)).size, sha256: await hashFile(path, signal) }
}
