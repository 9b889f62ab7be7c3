import { SecretRandom } from '../../core/math/secret-random.ts'
import type { Division } from '../../core/model/shard-layout.ts'
import { createArena } from '../../core/vectors/arena.ts'
import { meanVector } from '../../core/vectors/vector.ts'
import { placeShard } from '../models/place-shard.ts'
import { microBatchesOf } from '../pipeline/open-stage.ts'
import { tensorValues } from '../replica/named-tensors.ts'
import { SLICED_MICRO_BATCHES } from '../slices/open-slice.ts'
import { initialParameters } from './assemble-trainer.ts'
import { hostedShard, type OpenRun } from './open-run.ts'
import { protectedData } from './protected-data.ts'
import { shardTrainer } from './shard-trainer.ts'
import type { Trainer } from './trainer.ts'
import type { PooledTrainerInit, TrainerPool } from './trainer-pool.ts'

interface ShardTrainerInit extends Pick<PooledTrainerInit, 'partition' | 'stream' | 'clock' | 'position'> {
  /** Index of the stage or slice. */
  part: number
  /** Runs one computation, which takes this share of the whole model's step. */
  compute<T>(task: () => Promise<T>, share: number): Promise<T>
}

interface HostedShard {
  part: number
  /** The parameters of that stage or slice. */
  parameters: Float32Array
}

/** Each computation's share of a step's time. A forward pass takes about a third of the time of both passes. */
const SHARES = { forward: 1 / 3, backward: 2 / 3, head: 0, update: 0 }

/**
 * Creates the trainers of single stages or slices for a simulation. They run in one thread, and share the data of a
 * pool.
 */
export class ShardTrainers {
  readonly #pool: TrainerPool
  readonly #division: Division

  constructor(pool: TrainerPool, division: Division) {
    this.#pool = pool
    this.#division = division
  }

  async trainer(init: ShardTrainerInit): Promise<{ trainer: Trainer; parameters: Float32Array }> {
    const { part, stream, clock, position, compute } = init
    const { run, config: whole } = await this.#pool.open(init.partition, stream)
    const config = { ...whole, division: this.#division, own: { ...whole.own, part, stream } }
    // This is called only to refuse what differential privacy cannot protect.
    protectedData(run.data, run.model, config, new SecretRandom())
    const hosted = hostedShard(run.model, this.#division, config)
    const arena = createArena()
    const parameters = initialParameters(hosted.slice ?? run.model, hosted.layout, config.seed, arena)
    const passes = this.#division.count * passesOf(hosted, config.batch, part)
    const trainer = await shardTrainer({ ...run, ...hosted }, config, {
      ...{ arena, parameters, clock, position, threads: 1 },
      compute: (kind, task) => compute(task, SHARES[kind] / passes),
    })
    return { trainer, parameters }
  }

  /**
   * Returns for each peer the whole model with its own stage or slice. Each other one is the mean over its hosts, or
   * has its initial values if nobody hosts it.
   */
  async complete(peers: readonly HostedShard[]): Promise<Float32Array[]> {
    const { run, config, initial } = await this.#pool.open(0, '')
    const place = ({ part, parameters }: HostedShard, whole: Float32Array) => {
      const { layout, slice, stage } = hostedShard(run.model, this.#division, {
        ...config,
        own: { ...config.own, part },
      })
      const into = tensorValues({ tensors: run.layout.tensors, values: whole })
      placeShard((slice ?? stage)!.parameters, tensorValues({ tensors: layout.tensors, values: parameters }), into)
      return whole
    }
    const mean = initial.slice()
    for (const [part, hosts] of Map.groupBy(peers, each => each.part)) {
      place({ part, parameters: meanVector(hosts.map(({ parameters }) => parameters)) }, mean)
    }
    return peers.map(peer => place(peer, mean.slice()))
  }
}

/**
 * Returns the number of a step's computations in each direction. Slices compute each layer separately, and the first
 * slice also computes the embedding and the norms.
 */
function passesOf({ slice }: Pick<OpenRun, 'slice'>, batch: number, part: number): number {
  if (!slice) return microBatchesOf(batch)
  const { length } = slice.layers
  return microBatchesOf(batch, SLICED_MICRO_BATCHES) * (part === 0 ? 1 + 2 * length : length)
}
