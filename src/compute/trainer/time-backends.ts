import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import { isBlockwise } from '../blockwise/prepare-base.ts'
import { zeroBatch } from '../engine/batches.ts'
import type { BackendName, BuiltInBackend } from '../engine/engine.ts'
import type { BackendOrder, FallbackInit } from '../engine/fallback.ts'
import { type OpenReplicaInit, openReplica } from '../replica/open-replica.ts'
import { requireTrainingMemory } from './estimate-memory.ts'
import type { OpenRun } from './open-run.ts'
import { planBase } from './plan-base.ts'
import type { TrainerConfig } from './trainer-config.ts'

/** The speedup that a GPU must show. Less may be noise, and does not repay the card's power. */
const REQUIRED_SPEEDUP = 1.25

/** The timed steps of a trial. It ends sooner once they have taken `enoughMs`, since long steps vary little. */
const TIMED = { steps: 5, enoughMs: 3000 }

/** More operations a millisecond than one thread of a processor reaches in float32. */
const THREAD_OPERATIONS = 1e8

interface Job extends Pick<FallbackInit, 'onNotice'> {
  run: OpenRun
  config: TrainerConfig
  evaluatesOnly?: boolean
  signal?: AbortSignal
  /** Returns what a replica of the job needs, with parameters of its own in `arena`. */
  replicaIn(arena: Arena): OpenReplicaInit
}

/**
 * Takes a built-in GPU backend that `auto` has found out of the order, unless it computes the job's own step faster
 * than the CPU. A probe cannot tell, as a step may spend most of its time on copies to the device. PyTorch is not timed,
 * because it keeps the base on the device.
 */
export async function fasterFirst(order: BackendOrder<BackendName>, job: Job): Promise<BackendOrder<BackendName>> {
  const [gpu = 'cpu', ...names] = order.names
  if (order.first === 'required' || gpu === 'cpu' || gpu === 'pytorch') return order
  const { run, config } = job
  // A stage has no step without its partners. WebGPU, which is there without being asked for, would upload the stage's
  // share of a base at every pass.
  if (run.stage) return gpu === 'webgpu' && isBlockwise(run.model) ? { ...order, names } : order
  const gpuMs = await stepMs(gpu, job)
  // A GPU that fails here fails again when it is opened, and the fallback then names the cause.
  if (gpuMs === undefined || REQUIRED_SPEEDUP * gpuMs <= (await leastCpuMs(run, config))) return order
  const cpuMs = await stepMs('cpu', job)
  if (cpuMs === undefined || REQUIRED_SPEEDUP * gpuMs <= cpuMs) return order
  const times = `${Math.round(gpuMs)} ms on ${gpu} and ${Math.round(cpuMs)} ms on cpu`
  const message = `A step of this job takes ${times}, so cpu is used; --backend ${gpu} overrides that`
  job.onNotice?.({ reason: 'BACKEND_UNAVAILABLE', kernels: [], from: gpu, to: 'cpu', message })
  return { ...order, names }
}

/**
 * Returns a time that the CPU cannot beat: that of a forward pass at its peak speed. It spares a large model on a good
 * GPU a trial of minutes on the CPU.
 */
async function leastCpuMs({ model, layout, data }: OpenRun, { batch, own }: TrainerConfig): Promise<number> {
  const weights = layout.length + (isBlockwise(model) ? model.frozen.layout.length : 0)
  const tokens = data.lengths ? (data.validation[0]!.tokens?.length ?? 0) : model.tokens(batch)
  return (2 * weights * tokens) / (THREAD_OPERATIONS * (own.compute.threads ?? (await threadShare())))
}

/** Returns the time of the job's fastest step on a backend, or undefined if the backend cannot compute it. */
async function stepMs(backend: BuiltInBackend, job: Job): Promise<number | undefined> {
  const { model } = job.run
  try {
    return await timeSteps(backend, job)
  } catch {
    job.signal?.throwIfAborted()
    return undefined
  } finally {
    // The next replica needs the memory of this one.
    if (isBlockwise(model)) await model.frozen.hold([], 'stored')
    collectGarbage()
  }
}

/** Trains a replica that is then dropped, on no training data, so that the run is the same as without the trial. */
async function timeSteps(backend: BuiltInBackend, job: Job): Promise<number> {
  const { run, config, evaluatesOnly, signal } = job
  if (backend === 'cpu') await requireTrainingMemory(run, config, !evaluatesOnly && !isBlockwise(run.model))
  const init = job.replicaIn(createArena())
  const batch = init.packing?.sample ?? zeroBatch(run.model.inputs(config.batch))
  const plan = await planBase(run, config, { backend, evaluatesOnly, signal })
  const replica = await openReplica(backend, { ...init, plan })
  const step = async (age: number): Promise<number> => {
    signal?.throwIfAborted()
    const start = performance.now()
    await (evaluatesOnly ? replica.evaluate(batch) : replica.update(batch, { learningRate: 0, age, seed: 0 }))
    return performance.now() - start
  }
  try {
    await step(0) // The first step compiles kernels.
    const times: number[] = []
    while (times.length < TIMED.steps && times.reduce((sum, ms) => sum + ms, 0) < TIMED.enoughMs)
      times.push(await step(times.length + 1))
    return Math.min(...times)
  } finally {
    await replica.release()
  }
}
