import { basename } from 'node:path'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { adapterChanges } from '../../compute/models/adapter-changes.ts'
import type { Adapter } from '../../compute/models/adapter-kinds.ts'
import { joinAdapters, joinedSettings, scaleRanks } from '../../compute/models/joined-adapter.ts'
import type { Model } from '../../compute/models/model.ts'
import { emptySoftPrompt, promptSpec } from '../../compute/models/soft-prompt.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import { MurmurError } from '../../core/errors.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import type { CheckpointState } from '../checkpoint/checkpoint-file.ts'
import type { ModelUse } from '../checkpoint/model-audience.ts'
import { type OpenedCheckpoint, openForUse, requireParameters } from '../checkpoint/open-checkpoint.ts'
import { siteDirectoryOf } from '../checkpoint/run-directory.ts'

/** An opened base model, to which an adapter is to be added. */
export interface AdapterBase {
  /** The path of the base's file. */
  path: string
  sha256: string
  /** Returns the hash to compare with the one that a run pins: see `convertedFolder`. @default `sha256` */
  hashOf?(pinned: string): Promise<string>
  model: Pick<Model, 'parameters'>
}

/** An adapter that was trained here. */
export interface OpenedAdapter extends Pick<OpenedCheckpoint, 'specification'> {
  /**
   * The name of the adapter's run. All sites share that name, so an adapter with a site's pinned expert has the name of
   * its run directory instead.
   */
  name: string
  /** The checkpoint's file. */
  path: string
  step: number
  /** What the adapter adds to the matrices of its base, or its soft prompt. */
  changes: Adapter
}

/**
 * Opens the adapter of a run directory or a checkpoint, for a base that is open.
 * @param onProblem called for each damaged checkpoint that was passed over
 * @throws MurmurError `MODEL_MISMATCH` if it belongs to another base, `USAGE` if it is no adapter; see `openForUse`
 */
export async function openAdapter(
  path: string,
  base: AdapterBase,
  onProblem: (problem: MurmurError) => void,
  use: ModelUse,
): Promise<OpenedAdapter> {
  const opened = await openForUse(path, onProblem, use)
  const { specification, state } = opened
  const sha256 = (specification.base && (await base.hashOf?.(specification.base.sha256))) ?? base.sha256
  requireBase(opened, { ...base, sha256 })
  const changes = changesIn(opened, base.model)
  const name = opened.expert ? basename(siteDirectoryOf(opened.path)) : specification.name
  return { name, path: opened.path, step: state.step, specification, changes }
}

/** @throws MurmurError `MODEL_MISMATCH` if the adapter in a checkpoint belongs to another base */
export function requireBase(
  { path, specification: { base: own } }: Pick<OpenedCheckpoint, 'path' | 'specification'>,
  base: Pick<AdapterBase, 'path' | 'sha256'>,
): void {
  if (!own || own.sha256 === base.sha256) return
  throw new MurmurError({
    code: 'MODEL_MISMATCH',
    message: `The adapter ${path} changes ${own.file} (SHA-256 ${own.sha256}), not ${base.path} (SHA-256 ${base.sha256})`,
    details: { path, expected: own.sha256, found: base.sha256 },
  })
}

/** Returns the adapter in a checkpoint. Joined with the site's pinned expert, it is one LoRA of twice the rank. */
export function withExpert(
  { state: { tensors, parameters }, expert }: OpenedCheckpoint,
  settings: AdapterSettings,
): Pick<CheckpointState, 'tensors' | 'parameters'> & { settings: AdapterSettings } {
  if (!expert) return { settings, tensors, parameters }
  return {
    settings: joinedSettings(settings),
    tensors: scaleRanks(tensors, 2),
    parameters: joinAdapters(tensors, parameters, expert),
  }
}

/**
 * Returns a checkpoint's adapter in the form that is applied to a base: LoRA matrices or a soft prompt.
 * @throws MurmurError `USAGE` if the checkpoint is of no adapter, `MODEL_MISMATCH` if its sizes do not fit
 */
export function changesIn(opened: OpenedCheckpoint, base: Pick<Model, 'parameters'>): Adapter {
  const { path, specification, state } = opened
  const { model } = specification
  if (model.kind === 'adapter' && model.virtualTokens) {
    const prompt = emptySoftPrompt(base, model.virtualTokens)
    requireParameters(opened, layoutParameters([promptSpec(base, model.virtualTokens)]))
    prompt.values.set(state.parameters)
    return prompt
  }
  if (model.kind === 'adapter') {
    const { settings, tensors, parameters } = withExpert(opened, model)
    return adapterChanges(base, settings, tensorValues({ tensors, values: parameters }))
  }
  const message = `Expected the checkpoint of an adapter, got that of a ${model.kind}: ${path}`
  throw new MurmurError({ code: 'USAGE', message, details: { path, kind: model.kind } })
}
