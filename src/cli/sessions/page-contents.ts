import { mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { followFile } from '../../core/files/follow-file.ts'
import { hashFile } from '../../core/files/hash-file.ts'
import { admittedBy } from '../../network/access/credential.ts'
import { exclusionOf } from '../../network/access/revocations.ts'
import { isExpired } from '../../network/access/ticket.ts'
import { type PlannedGguf, planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import {
  type TrainedLanguageModel,
  type TrainedModelInit,
  trainedLanguageModel,
} from '../../run/model/trained-language-model.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { ModelFile, NewestModel, PageModel } from '../../web/server/model-routes.ts'
import type { TextFile } from '../../web/server/text-routes.ts'
import type { CommandContext } from '../terminal/context.ts'

/**
 * Watches what `murmur invite` and `murmur remove` revoke, until `resources` are disposed of.
 * @param directory the run directory
 * @returns a function that tells whether the invitation still holds, and with it the link with which browsers join
 */
export async function followInvitation(
  { clock }: Pick<CommandContext, 'clock'>,
  invitation: string,
  directory: string,
  resources: AsyncDisposableStack,
): Promise<() => boolean> {
  const { ticket } = parseInvitation(invitation)
  if (!ticket) return () => true
  const paths = runPaths(directory)
  let revocations = await readRevocations(paths)
  const read = async () => {
    revocations = await readRevocations(paths)
  }
  const stopped = new AbortController()
  resources.defer(() => stopped.abort())
  void followFile(clock, paths.revocations, read, stopped.signal)
  return () => !exclusionOf(revocations?.revoked, '', admittedBy(ticket)) && !isExpired(ticket, clock.date())
}

/**
 * Returns the files that browser peers may train on: what ships with murmur, and this user's files only with
 * `isShared`.
 * @param own the paths of this peer's data, if it is not where the run names it
 * @throws MurmurError `CORPUS_MISSING`
 */
export async function runText(
  { data }: Pick<RunSpecification, 'data'>,
  { own, isShared = false }: { own?: readonly string[]; isShared?: boolean },
): Promise<readonly TextFile[] | undefined> {
  if (data.kind !== 'text') return undefined
  const paths = own ?? data.paths
  if (!isShared && paths.some(path => path !== shippedText)) return undefined
  return (await findTextFiles({ paths, directory: process.cwd() }, data)).files
}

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
