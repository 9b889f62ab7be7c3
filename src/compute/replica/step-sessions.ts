import type { TracedBackend } from '../engine/engine.ts'
import { evaluationGraph } from '../engine/evaluation-graph.ts'
import type { Graph } from '../engine/graph.ts'
import { optimize } from '../engine/optimize.ts'
import { type DeviceSession, openDeviceSession } from '../engine/resident/device-session.ts'
import { accumulationGraph, type StepGraphInit, updateGraph } from '../engine/resident/step-graph.ts'
import type { UpdateExpression } from '../engine/resident/update-expressions.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'

export interface StepSessionsInit extends Omit<StepGraphInit, 'continues'>, UpdateSettings {
  update: UpdateExpression
}

/** The graphs of a step on a device, each compiled at its first use. */
export class StepSessions {
  readonly #backend: TracedBackend
  readonly #init: StepSessionsInit
  readonly #open = new Map<string, Promise<DeviceSession>>()

  constructor(backend: TracedBackend, init: StepSessionsInit) {
    this.#backend = backend
    this.#init = init
  }

  /** Returns the session for every micro-batch of a step but the last. `continues` is false for the first. */
  accumulation(continues: boolean): Promise<DeviceSession> {
    return this.#session(`accumulation ${continues}`, () => accumulationGraph({ ...this.#init, continues }))
  }

  /** Returns the session for the last micro-batch of a step, which includes the update. */
  update(): Promise<DeviceSession> {
    const { update, microBatches } = this.#init
    return this.#session('update', () => updateGraph({ ...this.#init, continues: microBatches > 1 }, update))
  }

  evaluation(): Promise<DeviceSession> {
    const { model, layout, batchSize } = this.#init
    return this.#session('evaluation', () => evaluationGraph(model, layout, batchSize))
  }

  async release(): Promise<void> {
    // A session that failed to compile has nothing to release, and its caller has got the error.
    for (const session of this.#open.values()) await (await session.catch(() => undefined))?.release()
    this.#open.clear()
  }

  #session(name: string, trace: () => Promise<Graph>): Promise<DeviceSession> {
    const session = this.#open.get(name) ?? this.#compile(trace)
    this.#open.set(name, session)
    return session
  }

  async #compile(trace: () => Promise<Graph>): Promise<DeviceSession> {
    const graph = optimize(await trace(), { backend: this.#backend, precision: this.#init.precision })
    // Outputs that are inputs of the next run stay on the device; the others return to the caller.
    const resident = [...graph.outputs.keys()].filter(name => name.startsWith('next/'))
    return await openDeviceSession(graph, { provider: this.#backend, resident })
  }
}
