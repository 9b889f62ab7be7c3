import { createRouter } from '../../src/compute/trainer/open-run.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { TrainerPool } from '../../src/compute/trainer/trainer-pool.ts'
import { expertName } from '../../src/core/model/shard-layout.ts'
import type { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { timedGraph } from '../../src/experiment/simulation/timed-graph.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { stageTrainer } from '../support/stage-trainer.ts'
import type { Scene } from './scenes.ts'

/** Virtual milliseconds of a step, and of each computation of a stage or slice. */
const STEP_MS = 100
const COMPUTATION_MS = 2

/** Trainers with real gradients, whose steps take virtual time. */
export interface SceneTrainers {
  /** Of the experts, where there are some. */
  router?: Uint8Array<ArrayBuffer> | undefined
  /** For the n-th peer. */
  trainer(index: number, time: VirtualTime): Promise<Trainer>
  close(): Promise<void>
}

export async function openTrainers(scene: Scene): Promise<SceneTrainers> {
  const { stages, slices } = scene.specification
  return stages === undefined && slices === undefined ? await pooled(scene) : divided(scene)
}

async function pooled({ specification, form, parts }: Scene): Promise<SceneTrainers> {
  const config = trainerConfig({ specification, partition: 0 }, { compute: { threads: 1 } })
  const router = form === 'experts' ? new Uint8Array(await createRouter(config)) : undefined
  const own = { ...config.own, ...(router && { experts: { router, hosted: [0] } }) }
  const pool = await TrainerPool.open({ ...config, own })
  return {
    router,
    async trainer(partition, time) {
      const part = parts?.[partition]
      const { trainer } = await pool.trainer({
        partition,
        stream: `${partition}`,
        clock: time,
        expert: form === 'experts' ? part : undefined,
        trains: form === 'mixture' ? [expertName(part!)] : undefined,
        adapt: graph => timedGraph(graph, time, () => STEP_MS, new AbortController().signal),
      })
      return trainer
    },
    close: () => pool.close(),
  }
}

function divided({ specification, parts }: Scene): SceneTrainers {
  const trainers: Trainer[] = []
  return {
    async trainer(partition, time) {
      const compute = async <T>(_: unknown, task: () => Promise<T>) => {
        const result = await time.busy(task())
        await time.sleep(COMPUTATION_MS)
        return result
      }
      const role = { specification, partition, part: parts![partition] }
      const trainer = await stageTrainer(trainerConfig(role, { compute: {} }), { clock: time, compute })
      trainers.push(trainer)
      return trainer
    },
    async close() {
      for (const trainer of trainers) await trainer.close()
    },
  }
}
