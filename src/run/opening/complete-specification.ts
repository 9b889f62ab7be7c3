import { createBase } from '../../compute/models/create-frozen.ts'
import { blocksOf, createModel, transformerOf } from '../../compute/models/registry.ts'
import type { ComputeInit } from '../../compute/trainer/trainer-config.ts'
import { usesGpu } from '../../compute/trainer/uses-gpu.ts'
import type { SharedWith } from '../../core/model/audience.ts'
import { withSetting } from '../../core/settings/merge.ts'
import { storedBase } from '../../pretrained/gguf/locate-tensors.ts'
import { readPrivacy } from '../checkpoint/privacy-file.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { storedRuns } from '../checkpoint/successor.ts'
import { identifyRouter } from '../model/run-router.ts'
import { openNamedTokenizer } from '../model/run-tokenizer.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import type { FounderData } from '../own-data/founder-data.ts'
import { sharedSpecification } from '../own-data/shared-specification.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { parseCanonical } from '../specification/canonical.ts'
import { dependsOnSize, loraOnGpu } from '../specification/default-algorithm.ts'
import { requireMasksRetained } from '../specification/inherited-masks.ts'
import { withRequest } from '../specification/request.ts'
import { resolveDefaults } from '../specification/resolve-defaults.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { settingAt, withoutChoices } from '../specification/unset-keys.ts'
import { identifyContents } from './identify-files.ts'
import type { StartRequest } from './read-directory.ts'
import { requestedRun } from './requested-run.ts'
import { type OwnData, settleRun } from './settle-run.ts'

/** The shape that is assumed where a run names none, because IDX files give theirs only when they are opened. */
const MNIST = { size: [28, 28], classes: 10 } as const

/**
 * Returns about how many parameters a run trains. It reads no data, which `murmur invite` may lack.
 * @param places the folder that the tokenizer's path is relative to, and the file of a model that is a module
 */
export async function countParameters(
  run: RunSpecification,
  places: { folder: string; model?: string | undefined },
): Promise<number> {
  const { model, data, seed } = run
  if (model.kind === 'external') return model.parameters
  const stored = run.base && (await storedBase(await cachedModelPath(run.base)))
  const shape =
    data.kind === 'text'
      ? {
          kind: data.kind,
          vocabulary: (stored ?? (await openNamedTokenizer(data.tokenizer, places.folder, run))).vocabulary,
        }
      : { kind: data.kind, ...imageShape(data) }
  const transformer = transformerOf(model)
  // Transformers are counted by formula: creating one would load TensorFlow.js into the main thread at every start.
  if (transformer && shape.kind === 'text') {
    const matrices = transformer.kind === 'llama' ? 3 : 2
    const rows = blocksOf(transformer).map(
      ({ heads, keyValueHeads, size, inner }) => 2 * (heads + keyValueHeads) * size + matrices * inner,
    )
    return transformer.width * rows.reduce((sum, count) => sum + count, shape.vocabulary)
  }
  if (model.kind === 'adapter' && model.virtualTokens) return 0
  const base = stored && (await createBase(stored))
  const { parameters } = await createModel(model)({ data: shape, seed, file: places.model ?? '', base })
  return parameters.reduce((sum, tensor) => sum + (tensor.frozen ? 0 : tensor.shape.reduce((a, b) => a * b, 1)), 0)
}

function imageShape({ size, color, classes }: Extract<RunSpecification['data'], { kind: 'images' }>): {
  shape: readonly [number, number, number]
  inputs: number
  classes: number
} {
  const [rows, columns] = size ?? MNIST.size
  const shape = [rows!, columns!, color ? 3 : 1] as const
  return { shape, inputs: shape[0] * shape[1] * shape[2], classes: classes?.length ?? MNIST.classes }
}

/** What a user's own training loop tells about its model. */
export interface LoopModel {
  parameters: number
  isLoraOnGpu: boolean
  /** Names the model by the hash that the directory's runs pin for it. */
  pin(given: RunSpecification, stored: readonly RunSpecification[]): RunSpecification
}

export interface FounderMachine extends Omit<OwnData, 'compute' | 'signal'>, Pick<StartRequest, 'announced'> {
  directory: string
  loop?: LoopModel | undefined
  /** Set if the site only hosts a part of the model. */
  hosts?: unknown
  /** Set if the run begins with given weights. */
  weights?: unknown
  /** @default the backend that `auto` chooses, as for a run that `murmur invite` creates */
  compute?: ComputeInit
  /** Whether no other peer starts the same run by itself, so that its id may be random. */
  isUnique?: boolean
  /** Who may get the run's model. */
  sharedWith: SharedWith
}

export interface CompletedRun {
  /** The specification as written, with the hashes of its files. */
  contents: RunSpecification
  /** The complete specification, with this machine's paths. */
  local: RunSpecification
  /** The specification that all sites share. */
  asked: RunSpecification
  router: Uint8Array | undefined
  /** Whether the request is that of a stored run, whose settings it therefore gets. */
  isResumed: boolean
}

/** Fills in what a founder's specification leaves to its files, its machine and the earlier runs in its directory. */
export async function completeSpecification(
  given: RunSpecification,
  { own: files, history }: Pick<FounderData, 'own' | 'history'>,
  init: FounderMachine,
  signal: AbortSignal,
): Promise<CompletedRun> {
  const { directory } = init
  const { round = 0, specification: announced } = init.announced ?? {}
  const place = { paths: runPaths(directory), data: files.data, redaction: files.reading?.redaction }
  const contents = await identifyContents(withRequest(given), init.tokenizerFolder ?? process.cwd(), signal)
  const requested = await requestedRun(contents, { ...init, ...files, history, signal })
  const { last } = requested
  const isBehind = announced !== undefined && round > ((await storedRuns(directory)).at(-1)?.round ?? 1)
  const predecessor = isBehind ? parseCanonical(announced) : last?.specification
  // `--privacy` decides the algorithm of a run that has not trained yet.
  const resumed = isBehind || (init.privacy !== undefined && !last) ? undefined : requested.unchanged
  const settled = resumed
    ? askingFor(resumed, given)
    : await settleRun(requested.changed, { ...init, ...files, signal })
  const { specification: local, router } = await identifyRouter(settled, place, signal)
  requireMasksRetained(local, predecessor)
  if (resumed) return { contents, local, asked: local, router, isResumed: true }
  const facts = {
    isPrivate: !init.hosts && Boolean(init.privacy ?? (await readPrivacy(place.paths.privacy))),
    isPublic: init.sharedWith === 'anyone',
    predecessor,
    wasNamed: !isBehind && settingAt(last?.request, 'averaging.algorithm') !== undefined,
  }
  const size = dependsOnSize(local, facts) ? await sizeOf(local, files, init, signal) : { parameters: 0 }
  const chosen = withoutChoices(resolveDefaults(local, { start: { ...facts, ...size } }))
  return { contents, local, asked: await sharedSpecification(chosen, files, history), router, isResumed: false }
}

/** Returns the settings of a stored run as a start asks for them: without the router's hash, and in the round that it names. */
function askingFor(stored: RunSpecification, given: RunSpecification): RunSpecification {
  return ['parent', 'round', 'ancestors', 'origin', 'model.router'].reduce(
    (run, key) => withSetting(run, key, settingAt(given, key)),
    stored,
  )
}

async function sizeOf(
  run: RunSpecification,
  files: SiteData,
  { loop, hosts, compute = { backend: 'auto' }, isUnique, tokenizerFolder: folder = process.cwd() }: FounderMachine,
  signal: AbortSignal,
): Promise<{ parameters: number; isLoraOnGpu: boolean }> {
  // A model that cannot be counted cannot be trained either, and the trainer says better why.
  const counted = hosts ? 0 : await countParameters(run, { ...files, folder }).catch(() => 0)
  // Peers that start one run by themselves must arrive at one id, whatever their devices.
  const isOnGpu = async (): Promise<boolean> =>
    isUnique !== false && (loop?.isLoraOnGpu ?? (!hosts && (await usesGpu(compute, signal))))
  return {
    parameters: Math.max(counted, hosts ? 0 : (loop?.parameters ?? 0)),
    isLoraOnGpu: await loraOnGpu(run, isOnGpu),
  }
}
