import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { Batch, GradientInit, Measurement, TrainingGraph } from '../engine/engine.ts'

/** Milliseconds between two looks at how many threads are available. */
const LOOK_MS = 5000

export interface SharingGraphComponents {
  clock: Pick<Clock, 'now'>
  /** Returns how many of the machine's cores this peer may use at present. */
  share(): Promise<number>
  compile(threads: number): Promise<TrainingGraph>
}

/**
 * A training graph that shares the machine's cores with other peers. When its share changes, it is compiled anew
 * between two steps.
 */
export class SharingGraph implements TrainingGraph {
  readonly #c: SharingGraphComponents
  /** While a step replaces the graph there is none, so other calls wait. */
  readonly #lock = new Semaphore(1)
  #graph: TrainingGraph
  #nextLook: number

  private constructor(components: SharingGraphComponents, graph: TrainingGraph) {
    this.#c = components
    this.#graph = graph
    this.#nextLook = components.clock.now() + LOOK_MS
  }

  static async compile(components: SharingGraphComponents): Promise<SharingGraph> {
    return new SharingGraph(components, await components.compile(await components.share()))
  }

  get backend(): TrainingGraph['backend'] {
    return this.#graph.backend
  }

  get threads(): number {
    return this.#graph.threads
  }

  get activationBytes(): number | undefined {
    return this.#graph.activationBytes
  }

  async lossAndGradients(batch: Batch, init?: GradientInit): Promise<number> {
    if (this.#c.clock.now() >= this.#nextLook) await this.#lock.run(() => this.#adapt())
    return await this.#graph.lossAndGradients(batch, init)
  }

  async evaluate(batch: Batch): Promise<Measurement> {
    return await this.#lock.run(() => this.#graph.evaluate(batch))
  }

  async orthogonalize(...vector: Parameters<TrainingGraph['orthogonalize']>): Promise<void> {
    await this.#lock.run(() => this.#graph.orthogonalize(...vector))
  }

  async release(): Promise<void> {
    await this.#lock.run(() => this.#graph.release())
  }

  async #adapt(): Promise<void> {
    const { clock, share, compile } = this.#c
    const threads = await share()
    if (threads !== this.#graph.threads) {
      await this.#graph.release()
      // Otherwise the new graph would take over the former one's workspace, however little of it it needs.
      collectGarbage()
      this.#graph = await compile(threads)
    }
    this.#nextLook = clock.now() + LOOK_MS
  }
}
