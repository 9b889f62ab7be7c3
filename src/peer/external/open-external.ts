import { readFile } from 'node:fs/promises'
import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { requireCombinable } from '../../core/combinations/conflicts.ts'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { RunDirectory } from '../../run/checkpoint/run-directory.ts'
import { freeDisk, scratchVector } from '../../run/checkpoint/scratch-file.ts'
import { cachedModelPath, describeBase } from '../../run/model-files/cached-model-path.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import { fetchFile, serveFile } from '../transfer/file-protocol.ts'
import { baseSettings, requireSameBase } from './base-settings.ts'
import { baseTokens } from './base-tokens.ts'
import { ExternalHost } from './external-host.ts'
import type { ExternalTrainer } from './external-trainer.ts'
import { matchBase } from './match-base.ts'
import { requireSameFunction } from './match-function.ts'
import {
  matchBaseTokens,
  matchFixed,
  matchMeanings,
  matchTensors,
  matchTokens,
  requireSameConstants,
  templatesDiffer,
  withAdapterNames,
} from './match-tensors.ts'
import { MemoryNeed } from './memory-need.ts'
import {
  adapterModelOf,
  decodeTensorList,
  encodeTensorList,
  layoutOfList,
  listPath,
  pinnedTensorList,
  type TensorList,
} from './tensor-list.ts'

interface Place {
  specification: RunSpecification
  directory: RunDirectory
  transport: Transport
  introducer?: PeerId | undefined
}

/** A run's list with its very bytes, which are stored and passed on because joiners check their hash. */
interface EncodedList {
  list: TensorList
  content: Uint8Array
}

/**
 * How to wait for the list of the run's tensors. A built-in peer prints its invitation before it has opened its base
 * and data, and knows its tensors only after that.
 */
const LIST_WAIT = { everyMs: 1000, attempts: 600 }

export const OTHER_TEMPLATE =
  "This site's chat template differs from the one with which the run began, so the model may learn two formats of a conversation: use the same template at every site"

/** @throws MurmurError `USAGE` if only the built-in trainer can take part in the run */
function requireExternalRun(specification: RunSpecification): void {
  const { kind } = specification.model
  if (kind !== 'external' && kind !== 'adapter') {
    const message = `This run trains murmur's own model of kind ${kind}: join it with \`murmur join\`. Your own loop can join a LoRA run, or one that such a loop started`
    throw new MurmurError({ code: 'USAGE', message, details: { kind } })
  }
  requireCombinable({ ...runFeatures(specification), external: true })
}

/**
 * Checks a user's own training loop against the run's tensors, and wraps it as the peer's trainer.
 * @throws MurmurError `MODEL_MISMATCH`, `STATE_UNAVAILABLE`, `USAGE`
 */
export async function openExternal(
  trainer: ExternalTrainer,
  place: Place,
  telemetry: Telemetry,
  signal: AbortSignal,
): Promise<PeerTrainer> {
  const { specification, transport } = place
  requireExternalRun(specification)
  const averagesGradients = rulesOf(specification).needsGradients
  if (averagesGradients && !trainer.gradients) {
    const message =
      'This run uses all-reduce, and this trainer does not hand out gradients: in PyTorch, pass the optimizer to `start` or `join`'
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { key: 'averaging.algorithm' } })
  }
  const { list, content } = await obtainList(trainer, place, telemetry, signal)
  const isAdapter = specification.model.kind === 'adapter'
  const own = isAdapter ? withAdapterNames(trainer) : trainer
  const layout = layoutOfList(list, specification)
  const tokens = (isAdapter ? matchBaseTokens : matchTokens)(list, trainer)
  for (const message of [...matchMeanings(list, own), ...tokens]) warn(telemetry, 'meanings-unchecked', message)
  if (!isAdapter && templatesDiffer(list, own)) warn(telemetry, 'template-differs', OTHER_TEMPLATE)
  const spans = matchTensors(layout, own)
  requireSameConstants(list, own)
  requireSameFunction(list, own)
  const copies = matchFixed(list, own)
  if (Object.keys(copies).length > 0) trainer.onFixed?.(copies)
  const otherBase = specification.base && trainer.base && matchBase(specification.base.file, trainer.base)
  if (otherBase) warn(telemetry, 'base-differs', otherBase)
  requireSameBase(list.baseSettings, trainer.baseConfig)
  await serveFile({ transport, clock: systemClock }, 'tensors', content)
  const { root } = place.directory.paths
  const need = new MemoryNeed(telemetry, {
    specification,
    layout,
    computesOnCpu: trainer.queueSparse !== undefined && trainer.backend === 'pytorch cpu',
    free: { memory: obtainableMemory(), disk: await freeDisk(root) },
  })
  const host = new ExternalHost(
    {
      trainer,
      clock: systemClock,
      need,
      averagesGradients,
      averaging: specification.averaging,
      checkpointEvery: specification.checkpoint.every,
      scratch: length => scratchVector(root, length),
    },
    { layout, spans },
  )
  await host.statistics?.start()
  const { backend, threads, tokensPerStep } = host.description
  const shards = layout.shards.map(({ name }) => name)
  const parameters = layout.tensors.reduce((sum, { length }) => sum + length, 0)
  telemetry.record({ type: 'state', state: 'starting', detail: `${parameters} parameters on ${backend}` })
  telemetry.record({ type: 'trainer', backend, threads, tokensPerStep, parameters, shards })
  return host
}

/** Lets PEFT peers join a LoRA run through this built-in peer, without fetching its base. */
export async function serveAdapterList(
  { specification, transport }: Place,
  { layout, stage }: PeerTrainer,
): Promise<void> {
  const { model, base } = specification
  if (model.kind !== 'adapter' || stage) return
  const describe = async (): Promise<Uint8Array> => {
    // Without the tokens the list is still usable: a joiner's tokenizer then goes unchecked.
    const tokens = base && (await cachedModelPath(base).then(baseTokens).catch(discard("reading the base's tokens")))
    const settings = base && baseSettings(await describeBase(base), Boolean(tokens))
    return encodeTensorList({ ...adapterModelOf(layout, model), ...(tokens && { tokens }), ...settings })
  }
  // Most runs have no such joiner, so the tokens are read only for the first.
  let list: Promise<Uint8Array> | undefined
  await serveFile({ transport, clock: systemClock }, 'tensors', () => (list ??= describe()))
}

/**
 * Returns the list of the run's tensors: the stored one, else the trainer's own if it has the run's hash, else a
 * peer's. The list is stored for a restart.
 */
async function obtainList(
  trainer: ExternalTrainer,
  place: Place,
  telemetry: Telemetry,
  signal: AbortSignal,
): Promise<EncodedList> {
  const { specification, directory } = place
  const { model } = specification
  const path = listPath(directory.paths.root, specification)
  const accept = (content: Uint8Array | undefined): EncodedList | undefined => {
    if (!content || (model.kind === 'external' && sha256Of(content) !== model.sha256)) return undefined
    const list = decodeTensorList(content, path)
    return list && { list, content }
  }
  const own = model.kind === 'external' ? accept(pinnedTensorList(trainer, model.sha256)) : undefined
  const known = accept(await readFile(path).catch(() => undefined)) // An unreadable list is obtained anew.
  if (known) return known
  if (!own) telemetry.record({ type: 'state', state: 'starting', detail: "asking for the run's tensors" })
  const found = own ?? (await fetchList(place, accept, signal))
  await saveFile(path, found.content)
  return found
}

async function fetchList(
  { transport, introducer }: Place,
  accept: (content: Uint8Array) => EncodedList | undefined,
  signal: AbortSignal,
): Promise<EncodedList> {
  for (let attempt = 0, isStarting = true; isStarting && attempt < LIST_WAIT.attempts; attempt++) {
    if (attempt > 0) await systemClock.sleep(LIST_WAIT.everyMs, signal)
    isStarting = false
    for (const peer of new Set([...(introducer ? [introducer] : []), ...transport.connected()])) {
      const content = await fetchFile({ transport, clock: systemClock }, peer, 'tensors', signal).catch(
        (error: unknown) => {
          signal.throwIfAborted()
          isStarting ||= peer === introducer && isErrorCode(error, 'PROTOCOL_MISMATCH')
        },
      )
      const list = content && accept(content)
      if (list) return list
    }
  }
  const message = "No peer sent the list of the run's tensors: is the run still going?"
  throw new MurmurError({ code: 'STATE_UNAVAILABLE', message })
}
