import { conflictsOf, requireCombinable } from '../../core/combinations/conflicts.ts'
import { discard } from '../../core/debug-log.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { abortable } from '../../core/time/deadline.ts'
import { exampleBatch } from '../data/examples/example-batch.ts'
import { zeroBatch } from '../engine/batches.ts'
import type { Batch, TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { FallbackInit } from '../engine/fallback.ts'
import type { AdaptedModel, AdapterSettings } from '../models/adapter.ts'
import type { StoredBase } from '../models/frozen-model.ts'
import type { Model } from '../models/model.ts'
import { needsPytorch } from '../models/outline.ts'
import type { Stage } from '../models/stages.ts'
import type { SequenceGraphs, SequenceLoad } from '../pipeline/adapted-stage.ts'
import { privateGraph } from '../privacy/private-graph.ts'
import { choosePytorch, type PytorchChoice, startEarlyWorker } from '../pytorch/choose-pytorch.ts'
import { type LoadBaseInit, loadBase } from '../pytorch/load-base.ts'
import { pytorchGraph } from '../pytorch/pytorch-graph.ts'
import { PytorchPasses } from '../pytorch/pytorch-passes.ts'
import { PytorchReplica } from '../pytorch/pytorch-replica.ts'
import { pytorchStage } from '../pytorch/pytorch-stage.ts'
import type { ExamplePacking } from '../replica/example-graph.ts'
import { buildReplica } from '../replica/host-replica.ts'
import type { OpenReplicaInit } from '../replica/open-replica.ts'
import type { Replica } from '../replica/replica.ts'
import type { TrainerDescription } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

// A browser's trainer replaces this module, and so loads nothing of Python's.
export { dropEarlyWorker, startEarlyWorker } from '../pytorch/choose-pytorch.ts'

type Plan = TrainerDescription['memory']
type PytorchInit = FallbackInit & { signal?: AbortSignal; evaluatesOnly?: boolean }

/**
 * Decides whether PyTorch computes a run, and returns undefined if it does not. `dropEarlyWorker` must follow.
 * @throws MurmurError `USAGE` if PyTorch is chosen and cannot compute the run, or if another backend is asked for that
 * lacks the architecture
 */
export async function pytorchFor(
  { model, distillation, own }: TrainerConfig,
  { signal, onNotice }: PytorchInit,
): Promise<PytorchChoice | undefined> {
  const base = own.models?.base
  if (model.kind !== 'adapter' || !base || base.memory) return undefined
  const used = {
    pytorch: true,
    promptTuning: model.virtualTokens !== undefined,
    teacher: distillation !== undefined,
  }
  const choice = await choosePytorch(
    own.compute.backend,
    { isBuiltIn: !base.outline, suits: conflictsOf(used).length === 0 },
    { signal, onWarning: warnerOf(onNotice) },
    startEarlyWorker,
  )
  if (choice) requireCombinable(used)
  else if (base.outline) throw needsPytorch()
  if (choice) startEarlyWorker(signal).catch(discard('starting Python early'))
  return choice
}

/**
 * Opens a replica that PyTorch computes. Parameters and optimizer stay on its device, unless the gradient must come to
 * this process anyway: to be averaged, or to get its noise from a cryptographic source.
 * @param config a configuration for which `pytorchFor` chose PyTorch
 * @throws MurmurError see `loadBase`
 */
export async function pytorchReplica(
  config: TrainerConfig,
  { model, layout, parameters, arena, packing, protection, expert, ...init }: OpenReplicaInit,
  { why, signal, onNotice, evaluatesOnly }: Pick<PytorchChoice, 'why'> & PytorchInit,
): Promise<{ replica: Replica; plan: Plan }> {
  const { context } = config.model as AdapterSettings
  const threads = init.threads ?? (await threadShare())
  const onWarning = warnerOf(onNotice)
  const base = await loadBase((config.own.models!.base as StoredBase).transformers, {
    ...loadSettings(config, layout),
    threads,
    rows: init.batchSize / init.microBatches,
    tokens: packing?.lengths.longest ?? context,
    trained: packing?.lengths.mostTrained,
    // Under privacy, one record's overflow in float16 would change how all others are computed, which clipping does not
    // bound.
    float16: !protection,
    onWarning,
    signal,
  })
  const passes = new PytorchPasses(base, { context, threads, onWarning })
  const open = async (): Promise<Replica> => {
    const isResident = !protection && !init.averagesGradients
    const replica = isResident ? await PytorchReplica.open({ passes, layout, expert }, parameters, config) : undefined
    // A device may load a model and yet lack its kernels, or memory for a long example. A trial pass finds that out
    // while another backend can still take over.
    await passes.rehearse(packing ? largestExample(packing) : zeroBatch(model.inputs(1)), !evaluatesOnly)
    if (replica) return replica
    const memory = { layout, parameters, gradients: arena.floats(layout.length) }
    const compile = async (bound: TrainingMemory): Promise<TrainingGraph> => {
      const graph = pytorchGraph(passes, bound, protection?.plan.clip)
      return protection ? privateGraph(graph, bound, protection) : graph
    }
    const graph = await (expert ? expert.graph(memory, compile) : compile(memory))
    return buildReplica(config, { graph, memory, arena, expert })
  }
  const replica = await (signal ? abortable(open(), signal) : open()).catch(async (error: unknown) => {
    await base.worker.close()
    throw error
  })
  const { summary } = passes
  return { replica, plan: { summary: why ? `${why} ${summary}` : summary, deviceBytes: base.deviceBytes } }
}

/**
 * Loads a pipeline stage's blocks of a base into PyTorch. The other blocks need not be on this machine.
 * @throws MurmurError see `loadBase`
 */
export async function loadPytorchStage(
  config: TrainerConfig,
  model: Model,
  stage: Stage,
  { memory, slots, tokens, trained }: SequenceLoad,
  { threads, signal, onNotice }: PytorchInit & { threads: number },
): Promise<{ graphs: SequenceGraphs; plan: Plan }> {
  const { parts } = model as AdaptedModel
  const whole = (config.own.models!.base as StoredBase).transformers
  const names = parts
    .filter(part => stage.row.includes(part) || (stage.head && part === parts.at(-1)))
    .flatMap(({ base }) => base.parameters.map(({ name }) => name))
  const own = whole && { ...whole, tensors: Object.fromEntries(names.map(name => [name, whole.tensors[name]!])) }
  const onWarning = warnerOf(onNotice)
  const { worker, summary, deviceBytes } = await loadBase(own, {
    ...loadSettings(config, memory.layout),
    stage: { blocks: parts.slice(1, -1).flatMap((part, i) => (stage.row.includes(part) ? [i] : [])), slots },
    threads,
    rows: 1,
    tokens,
    trained,
    // An overflow loads the base again, which another peer's activations must not be able to cause.
    float16: false,
    onWarning,
    signal,
  })
  return { graphs: pytorchStage(worker, memory, onWarning), plan: { summary, deviceBytes } }
}

function loadSettings(
  { model, own }: TrainerConfig,
  layout: ParameterLayout,
): Pick<LoadBaseInit, 'lora' | 'memory' | 'weights'> {
  const { rank, alpha, frozenA } = model as AdapterSettings
  const layers = layout.tensors.flatMap(({ name }) => /.*(?=\.lora_A)/.exec(name) ?? [])
  return {
    lora: { rank, alpha, layers, ...(frozenA && { frozen: true }) },
    memory: own.compute.memory,
    weights: own.compute.precision === 'mixed' ? 'bfloat16' : undefined,
  }
}

/**
 * Returns a batch of one example that needs as much memory as any can. A batch of several can be split when it comes.
 */
function largestExample({ sample, lengths: { longest, mostTrained } }: ExamplePacking): Batch {
  const tokens = Array.from({ length: longest + 1 }, (_, i) => sample.tokens![i % sample.tokens!.length]!)
  return exampleBatch([{ tokens, trained: tokens.map((_, i) => i > longest - mostTrained) }])
}

function warnerOf(onNotice: FallbackInit['onNotice']): (message: string) => void {
  return message => onNotice?.({ reason: 'BACKEND_UNAVAILABLE', kernels: [], from: 'pytorch', to: 'pytorch', message })
}
