import { MurmurError } from '../../core/errors.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { SecretRandom } from '../../core/math/secret-random.ts'
import { trainedShards } from '../../core/model/shard-layout.ts'
import { systemClock } from '../../core/time/clock.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import { isBlockwise } from '../blockwise/prepare-base.ts'
import type { Tokenising } from '../data/tokens/tokenise.ts'
import { type BackendOrderInit, orderBackends } from '../engine/create-engine.ts'
import type { BackendChoice, BackendName } from '../engine/engine.ts'
import { type BackendNotice, type BackendOrder, onFirstBackend } from '../engine/fallback.ts'
import type { ModelFactory } from '../models/model-kind.ts'
import { mixtureOf } from '../models/registry.ts'
import { updateSettingsOf } from '../optim/update-settings.ts'
import type { Protection } from '../privacy/private-graph.ts'
import type { PytorchChoice } from '../pytorch/choose-pytorch.ts'
import { packingOf } from '../replica/example-graph.ts'
import { ExpertReplica } from '../replica/expert-replica.ts'
import { type OpenReplicaInit, openReplica } from '../replica/open-replica.ts'
import { assembleTrainer, initialParameters } from './assemble-trainer.ts'
import { type BriefConfig, withOptimizerDefaults } from './brief-config.ts'
import { requireTrainingMemory } from './estimate-memory.ts'
import { openExpert, withExpertRank } from './open-expert.ts'
import { type OpenRun, openRun } from './open-run.ts'
import { planBase } from './plan-base.ts'
import { protectedData } from './protected-data.ts'
import { dropEarlyWorker, pytorchFor, pytorchReplica } from './pytorch-replica.ts'
import { requirePlainCompute, shardTrainer } from './shard-trainer.ts'
import { fasterFirst } from './time-backends.ts'
import type { Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

export interface BuildTrainerInit {
  /** Memory for parameters, gradients, optimizer state, snapshots and deltas. @default a new arena */
  arena?: Arena
  /** Creates a model that the calling program defines. @default the model in the run's specification */
  model?: ModelFactory
  /** Whether the trainer takes no step, and so needs no memory for one. @default false */
  evaluatesOnly?: boolean
  /**
   * Cancels the tokenisation of a corpus, which can take long, and the loading of a base. Compiling is not interrupted.
   */
  signal?: AbortSignal
  /** Called after each chunk of text that was tokenised, which may be thousands of times. */
  onTokenising?(progress: Tokenising): void
  /** Called with the reason for a fallback to another backend. */
  onNotice?(notice: BackendNotice): void
}

/**
 * Builds data, model, graph, optimizer and step loop in this thread.
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`, `TOKENIZER_INVALID`, `SPECIFICATION_INVALID`,
 *   `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID`, `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function buildTrainer(given: TrainerConfig | BriefConfig, init: BuildTrainerInit = {}): Promise<Trainer> {
  const config = withExpertRank(withOptimizerDefaults(given))
  if (!config.division) requireDivisible(config.batch, config.own.compute.microBatches ?? 1)
  else requirePlainCompute(config.division, config.own.compute)
  const { signal, onTokenising, model } = init
  await using resources = new AsyncDisposableStack()
  resources.defer(dropEarlyWorker)
  const pytorch = await pytorchFor(config, init)
  if (!pytorch) await dropEarlyWorker()
  const run = await openRun(config, { signal, onProgress: onTokenising, model })
  try {
    return await buildOn(run, config, init, pytorch)
  } catch (error) {
    run.data.train.close()
    throw error
  }
}

/** Builds the trainer on an open run. The trainer then owns the run's data, and closes it. */
async function buildOn(
  run: OpenRun,
  config: TrainerConfig,
  init: BuildTrainerInit,
  pytorch?: PytorchChoice,
): Promise<Trainer> {
  const { model, stage, slice } = run
  const { data, protection } = protectedData(run.data, model, config, new SecretRandom())
  const { arena = createArena() } = init
  const { backend = 'cpu', threads, strict } = config.own.compute
  const replicaIn = (memory: Arena): OpenReplicaInit => replicaInitOf(run, config, memory, protection)
  const found = slice ? undefined : await backendsFor(backend, pytorch, { threads, signal: init.signal })
  const order = found && (await fasterFirst(found, { ...init, run, config, replicaIn }))
  const isOnGpu = ['cuda', 'webgpu', 'tensorflow', 'pytorch'].includes(order?.names[0] ?? 'cpu')
  await requireTrainingMemory(run, config, !isOnGpu && !init.evaluatesOnly && !isBlockwise(model))
  if (stage || !order) {
    const cores = threads ?? (await threadShare())
    return await shardTrainer(run, config, {
      arena,
      parameters: initialParameters(slice ?? model, run.layout, config.seed, arena),
      clock: systemClock,
      threads: cores,
      order,
      onNotice: init.onNotice,
      signal: init.signal,
    })
  }
  const replicaInit = replicaIn(arena)
  const { expert } = replicaInit
  const components = { config, model, data, arena, protection, expert, clock: systemClock }
  const { path, plan } = await onFirstBackend(order, { strict, onNotice: init.onNotice }, async name => {
    if (name === 'pytorch') {
      const { replica, plan } = await pytorchReplica(config, replicaInit, { ...init, ...pytorch })
      return { plan, path: replica }
    }
    const plan = await planBase(run, config, { ...init, backend: name })
    return { plan, path: await openReplica(name, { ...replicaInit, plan }) }
  })
  const { experts, stream, partition } = config.own
  const replica = experts ? await ExpertReplica.open(path, experts.hosted, arena) : path
  return assembleTrainer({ ...components, replica, plan }, stream ?? partition.index)
}

/** Returns what a replica of the run needs on any backend, with new parameters in `arena`. */
function replicaInitOf(run: OpenRun, config: TrainerConfig, arena: Arena, protection?: Protection): OpenReplicaInit {
  const { threads, precision = 'float32', microBatches = 1 } = config.own.compute
  const expert = openExpert(run, config, arena)
  const { layout } = expert ?? run
  return {
    model: run.model,
    layout,
    parameters: initialParameters(run.model, layout, config.seed, arena),
    arena,
    batchSize: config.batch,
    microBatches,
    ...updateSettingsOf(config),
    averagesGradients: config.averagesGradients,
    quantization: config.quantization,
    precision,
    trains: config.own.trains && trainedShards(layout, config.own.trains),
    feedback: mixtureOf(config.model)?.feedback,
    threads,
    protection,
    expert,
    packing: packingOf(run.data, arena, run.layout.length),
  }
}

async function backendsFor(
  backend: BackendChoice,
  pytorch: PytorchChoice | undefined,
  init: BackendOrderInit,
): Promise<BackendOrder<BackendName>> {
  if (!pytorch) return await orderBackends(backend, init)
  return pytorch.isRequired
    ? { names: ['pytorch'], first: 'required' }
    : { names: ['pytorch', 'cpu'], first: 'preferred' }
}

function requireDivisible(batch: number, microBatches: number): void {
  if (batch % microBatches === 0) return
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected --micro-batches to divide the batch size, ${batch}, got ${microBatches}`,
    details: { batch, microBatches },
  })
}
