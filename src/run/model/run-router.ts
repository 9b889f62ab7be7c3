import { readFile } from 'node:fs/promises'
import type { Redaction } from '../../compute/data/personal/redaction.ts'
import { BYTES_PER_EXPERT, routerHash } from '../../compute/data/routing/router.ts'
import type { ExpertSettings } from '../../compute/models/expert-settings.ts'
import { expertsOf } from '../../compute/models/registry.ts'
import { createRouter } from '../../compute/trainer/open-run.ts'
import { MurmurError } from '../../core/errors.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { checkTag } from '../../core/stored-formats.ts'
import { listCheckpoints } from '../checkpoint/checkpoint.ts'
import { type RunPaths, readRunSpecification } from '../checkpoint/run-directory.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { trainerConfig } from './trainer-settings.ts'

/**
 * A run's specification, and the router that it names; none for a model without experts. The router assigns each text
 * to an expert.
 */
export interface RoutedRun {
  specification: RunSpecification
  router?: Uint8Array
}

/**
 * Fills in the hash of the router, which enters the run's id. A run that has trained in this directory retains its
 * router, so that it can continue with other text; else one is made from the text on this machine.
 * @param data the paths of that text. @default where the specification names it
 * @throws MurmurError as `createRouter`; `RUN_MISMATCH` if the specification names another router
 */
export async function identifyRouter(
  specification: RunSpecification,
  { paths, data, redaction }: { paths: RunPaths; data?: readonly string[]; redaction?: Redaction | undefined },
  signal: AbortSignal,
): Promise<RoutedRun> {
  const { model } = specification
  const experts = expertsOf(model)
  if (model.kind !== 'gpt' || experts === undefined) return { specification }
  const router =
    (await trainedRouter(paths, experts)) ??
    (await createRouter(
      trainerConfig({ specification, partition: 0 }, { data, reading: { redaction }, compute: {} }),
      signal,
    ))
  if (model.router) requireRouter(router, model)
  return { specification: { ...specification, model: { ...model, router: routerHash(router) } }, router }
}

async function trainedRouter(paths: RunPaths, experts: number): Promise<Uint8Array | undefined> {
  const before = await readRunSpecification(paths)
  if (!before || expertsOf(before.model) !== experts || before.model.kind !== 'gpt') return undefined
  if ((await listCheckpoints(paths.checkpoints)).length === 0) return undefined
  return await readRouter(paths, before.model.router)
}

/**
 * Ensures that the run directory holds the router: the copy that is there or the one that `find` gives.
 * @returns undefined for a model without experts
 * @throws MurmurError `RUN_MISMATCH` if it is not the run's, `STORAGE_FAILED`; whatever `find` throws
 */
export async function storeRouter(
  paths: RunPaths,
  { model }: RunSpecification,
  find: () => Promise<Uint8Array>,
): Promise<Uint8Array | undefined> {
  if (model.kind !== 'gpt' || !model.router) return undefined
  const kept = await readRouter(paths, model.router)
  if (kept) return kept
  const router = await find()
  requireRouter(router, model)
  await saveFile(paths.router, router, { what: 'write the router' })
  return router
}

/** Reads the run directory's router; undefined if there is none, or if it has another hash. */
async function readRouter({ router: path }: RunPaths, sha256: string | undefined): Promise<Uint8Array | undefined> {
  try {
    const content = checkTag('router', path, await readFile(path))
    return routerHash(content) === sha256 ? content : undefined
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined
    throw storageError('read the router', path, error)
  }
}

function requireRouter(router: Uint8Array, { experts = 1, router: expected }: ExpertSettings): void {
  const found = routerHash(checkTag('router', "The run's router", router))
  if (found === expected && router.length === experts * BYTES_PER_EXPERT) return
  throw new MurmurError({
    code: 'RUN_MISMATCH',
    message: `Expected the router that the run names, for ${experts} experts and with SHA-256 ${expected}, got ${found}: it may be made from other text`,
    details: { expected, found },
  })
}
