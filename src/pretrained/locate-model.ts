import { existsSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { usage } from '../core/errors.ts'
import { expandHome } from '../core/files/home-directory.ts'
import { formatHubName, type HubName, hasHubPrefix, parseHubName } from './hub/hub-name.ts'
import type { FetchInit } from './model-progress.ts'

export interface LocatedModel {
  /** The model's path on this machine. Whoever opens it reports if nothing is there. */
  path: string
  /** A name that finds the model again from any folder: an absolute path, or a Hub name with its commit. */
  source: string
}

/** Matches what looks like a path and not like a Hub name: murmur's own folders, and names of files. */
const LOCAL = /^runs\/|^rounds\/[\d-]+$|\.(gguf|safetensors|json|ya?ml|onnx|bin|pt|txt)$/i

/**
 * Returns the Hugging Face Hub name that `model` spells, or undefined for a path. Both look like `a/b`, so it is a path
 * if `a` exists: a typing error must not reach the network.
 * @param directory the folder that a path is relative to
 * @throws MurmurError `USAGE` for a malformed name that begins with `hf://`
 */
export function hubNameOf(model: string, directory = '.'): HubName | undefined {
  const name = parseHubName(model)
  if (existsSync(resolve(directory, model))) return undefined
  if (!hasHubPrefix(model)) {
    return name && !LOCAL.test(name.repository) && !existsSync(resolve(directory, model.split('/')[0]!))
      ? name
      : undefined
  }
  if (name) return name
  throw usage(`Expected a Hub model as owner/name[@revision][:file.gguf], got ${JSON.stringify(model)}`)
}

/** Returns what to call a model in a command for another machine. */
export const portableName = (model: string): string => (hubNameOf(model) ? model : basename(model))

/** Returns a hint to append to a message about a missing path, if the path could also be meant as a Hub name. */
export function hubHint(path: string): string {
  const name = parseHubName(path)
  return name && !LOCAL.test(name.repository) ? `; for the model on the Hugging Face Hub, write hf://${path}` : ''
}

/** Returns a hint to append to a message about a missing model, if its name could be a Hub name without the owner. */
export function ownerHint(model: string): string {
  const isBare = /^\w[\w.-]*$/.test(model) && !LOCAL.test(model)
  return isBare ? `; a model on the Hugging Face Hub is named with its owner, as in <owner>/${model}` : ''
}

/**
 * Turns a path or a Hub name into a path, and downloads the model if need be. Call it only with names that this
 * machine's user gave, never with those from a peer.
 * @param directory the folder that a path is relative to. @default the path stays as it was given
 * @throws MurmurError see `downloadModel`
 */
export async function locateModel(model: string, init: FetchInit, directory?: string): Promise<LocatedModel> {
  const name = hubNameOf(model, directory)
  if (!name) {
    const source = resolve(directory ?? '.', expandHome(model))
    return { path: directory === undefined ? expandHome(model) : source, source }
  }
  const { downloadModel } = await import('./hub/download-model.ts')
  const { path, pinned } = await downloadModel(name, init)
  return { path, source: `hf://${formatHubName(pinned)}` }
}
