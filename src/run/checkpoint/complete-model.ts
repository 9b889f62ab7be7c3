import { dirname, join } from 'node:path'
import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import type { Model } from '../../compute/models/model.ts'
import { createModel } from '../../compute/models/registry.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import { type Invitation, isInvitation, parseInvitation } from '../access/invitation.ts'
import { describeBase } from '../model-files/cached-model-path.ts'
import { candidateOf, listCheckpoints } from './checkpoint.ts'
import { isDirectory, type OpenedCheckpoint, openCheckpoint } from './open-checkpoint.ts'
import { type StoredRound, storedRounds } from './stored-rounds.ts'

export interface WantedShards {
  run: string
  /** The layout of `into`, with only the shards to fetch as its `shards`. */
  layout: ParameterLayout
  /** The whole vector; only these shards are written. */
  into: Float32Array
}

/** Gets the shards that a checkpoint lacks from a running swarm. The caller supplies it, as a stored run knows no network. */
export type FetchShards = (invitation: Invitation, wanted: WantedShards, signal: AbortSignal) => Promise<void>

// Helpers for completing a checkpoint that holds only some stages, slices or experts of its run's model.

/** Builds the whole language model of a checkpoint's run, without its parameters' values. */
export async function wholeModel({ specification, tokenizer }: OpenedCheckpoint): Promise<Model> {
  const { vocabulary } = await openTokenizer(tokenizer ?? { kind: 'bytes' }, process.cwd())
  const { model, seed, base: file } = specification
  const base = file && {
    ...(await createDescribed(await describeBase(file))),
    memory: { layout: layoutParameters([]), parameters: sharedFloats(0) },
  }
  return await createModel(model)({ data: { kind: 'text', vocabulary }, seed, file: '', base })
}

/**
 * Returns the swarm that is to complete a checkpoint, if the place is an invitation.
 * @throws MurmurError `USAGE` for an earlier best model, which the hosts' present shards would not fit
 */
export function swarmAt(place: string, opened: OpenedCheckpoint): Invitation | undefined {
  if (!isInvitation(place)) return undefined
  if (!candidateOf(opened)) return parseInvitation(place)
  throw usage(
    `${opened.path} is a part of the run's best model: pass --from with run directories instead of an invitation`,
  )
}

/**
 * Opens the shards of another peer that belong with a checkpoint: those of the same candidate for a best model, and
 * otherwise its newest. Returns undefined for a run directory without the former.
 * @throws MurmurError see `openFromRun`
 */
export async function openShardsFor(opened: OpenedCheckpoint, place: string): Promise<OpenedCheckpoint | undefined> {
  const { runId } = opened.state
  const kept = candidateOf(opened) ? await roundOf(place, runId) : undefined
  if (!kept) return await openFromRun(place, runId)
  const folder = join(kept.directory, 'best')
  const other = (await listCheckpoints(folder)).length > 0 ? await openFromRun(folder, runId) : undefined
  return other && candidateOf(other) === candidateOf(opened) ? other : undefined
}

async function roundOf(place: string, run: string): Promise<StoredRound | undefined> {
  return (await isDirectory(place)) ? (await storedRounds(place)).findLast(each => each.run === run) : undefined
}

/** Opens the newest checkpoint of another peer of the run. @throws MurmurError `RUN_MISMATCH`; see `openCheckpoint` */
export async function openFromRun(place: string, run: string): Promise<OpenedCheckpoint> {
  const kept = await roundOf(place, run)
  // Notices about the other peer's directory are dropped: only its shards are wanted, and its run is checked below.
  const opened = await openCheckpoint(kept?.checkpoint ? dirname(kept.checkpoint) : place, () => {})
  const { runId } = opened.state
  if (runId === run) return opened
  const message = `Expected a checkpoint of run ${run} at ${place}, got one of run ${runId}`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { place, expected: run } })
}
