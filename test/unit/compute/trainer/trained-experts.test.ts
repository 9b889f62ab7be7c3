import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { trainedShards } from '../../../../src/core/model/shard-layout.ts'
import { trainerConfig } from '../../../../src/run/model/trainer-settings.ts'
import { tinySpecification } from '../../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'

const text = tinyTextFile(processFolder())

for (const optimizer of ['muon', 'adamw', 'sgd']) {
  test.serial(`${optimizer} moves the experts that a peer trains, and no others`, async t => {
    const specification = tinySpecification(text, {
      model: { layers: 1, width: 16, heads: 2, context: 16, experts: 3, route: 'token' },
      optimizer: { kind: optimizer },
      shards: 1,
    })
    const role = { specification, partition: 0, trains: ['expert-1'] }
    const trainer = await buildTrainer(trainerConfig(role, { compute: { threads: 1 } }))
    t.teardown(() => trainer.close())
    t.deepEqual(await moved(trainer, 10), ['trunk', 'expert-1'])
    const state = Object.values((await trainer.save()).optimizer)
    t.true(state.every(({ tensors }) => tensors.every(({ name }) => !/^expert-[02]/.test(name))))

    await trainer.train(trainedShards(trainer.layout, ['expert-0', 'expert-2']))
    t.deepEqual(await moved(trainer, 30), ['trunk', 'expert-0', 'expert-2'])
    // What it saves fits what it trains.
    const saved = structuredClone(await trainer.save())
    await moved(trainer, 31)
    await trainer.restore(saved)
    t.deepEqual((await trainer.save()).optimizer, saved.optimizer)
  })
}

/** Names of the shards that change until a step. */
async function moved(trainer: Trainer, until: number): Promise<string[]> {
  const before = (await trainer.save()).parameters.slice()
  await trainer.run(until, () => {}, new AbortController().signal)
  const { parameters } = await trainer.save()
  return trainer.layout.shards
    .filter(({ offset, length }) =>
      parameters.subarray(offset, offset + length).some((value, i) => value !== before[offset + i]),
    )
    .map(({ name }) => name)
}
