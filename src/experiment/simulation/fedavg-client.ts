import type { Examples } from '../../compute/data/open-data.ts'
import type { Batch } from '../../compute/engine/engine.ts'
import { compileGraph } from '../../compute/replica/compile-graph.ts'
import { packingOf } from '../../compute/replica/example-graph.ts'
import { buildReplica, type HostReplica } from '../../compute/replica/host-replica.ts'
import type { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'

/**
 * Yields a site's batches of one averaging round: each epoch has every example once, in a new order. A graph has one
 * batch size, so an epoch's last batch is filled up with its first examples.
 */
export function* localBatches(
  { count, batch }: Examples,
  { size, epochs }: { size: number; epochs: number },
  stream: Random,
): Generator<Batch> {
  for (let epoch = 0; epoch < epochs; epoch++) {
    const order = stream.shuffle(Array.from({ length: count }, (_, index) => index))
    for (let first = 0; first < count; first += size)
      yield batch(Array.from({ length: size }, (_, row) => order[(first + row) % count]!))
  }
}

interface LocalTrainingInit {
  /** Returns the learning rate of a step, which is counted from 0 in each round. */
  rateAt(step: number): number
  /** The seed of dropout masks. The number of the step is added. */
  seed: number
  signal?: AbortSignal | undefined
  /** Receives the loss of each batch. */
  onLoss?(loss: number): void
}

/** Trains for one FedAvg client after the other. A client retains nothing between rounds, so one replica serves all. */
export class FedAvgClient implements AsyncDisposable {
  readonly #replica: HostReplica
  readonly #arena: Arena

  private constructor(replica: HostReplica, arena: Arena) {
    this.#replica = replica
    this.#arena = arena
  }

  /** Opens a client with the run's initial parameters. Its graph is its own, which saves two copies in every step. */
  static async open(pool: TrainerPool): Promise<FedAvgClient> {
    const { run, config, initial } = await pool.open(0, 'fedavg')
    const { layout } = run
    const arena = createArena()
    const memory = { layout, parameters: arena.floats(layout.length), gradients: arena.floats(layout.length) }
    memory.parameters.set(initial)
    const graph = await compileGraph(run.model, memory, {
      backend: 'cpu',
      threads: 1,
      batchSize: config.batch,
      microBatches: 1,
      packing: packingOf(run.data, arena, layout.length),
    })
    return new FedAvgClient(buildReplica(config, { graph, memory, arena }), arena)
  }

  /** The parameters that the last call of `train` ended with. */
  get parameters(): Float32Array {
    return this.#replica.parameters
  }

  /** Allocates a vector as long as the parameters, where the SIMD loops reach both. */
  allocate(): Float32Array {
    return this.#arena.floats(this.#replica.layout.length)
  }

  /**
   * Trains from the server's model with a new optimizer state, and returns the number of steps.
   * @throws MurmurError `VALUES_INVALID` if the loss is not finite; the signal's reason
   */
  async train(
    model: Float32Array,
    batches: Iterable<Batch>,
    { rateAt, seed, signal, onLoss }: LocalTrainingInit,
  ): Promise<number> {
    await this.#replica.restore(model)
    let age = 0
    for (const batch of batches) {
      signal?.throwIfAborted()
      const learningRate = rateAt(age)
      const { loss, gradientNorm } = await this.#replica.update(batch, { learningRate, age, seed: (seed + age) | 0 })
      if (!Number.isFinite(loss) || !Number.isFinite(gradientNorm)) {
        const message = `A client's loss is ${loss} (gradient norm ${gradientNorm}): lower the learning rate (now ${learningRate})`
        throw new MurmurError({ code: 'VALUES_INVALID', message })
      }
      onLoss?.(loss)
      age++
    }
    return age
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#replica.release()
  }
}
