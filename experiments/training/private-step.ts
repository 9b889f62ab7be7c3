/**
 * Claim: a step with private gradients costs at most half as much again as an ordinary one. Whole steps of the default run on one thread, in
 * turns: batch, forward, backward, noise, update. Prints medians of the processor's time, which other processes disturb less, and their ratio.
 *
 *   npx node experiments/training/private-step.ts [rounds]
 */
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { median } from '../../src/core/math/median.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'

const rounds = Number(process.argv[2] ?? 15)
const STEPS = 3
const never = new AbortController().signal

/** Processor milliseconds for each of some steps. */
async function timeSteps(trainer: Trainer, until: number): Promise<number> {
  const start = process.cpuUsage()
  await trainer.run(until, () => {}, never)
  const { user, system } = process.cpuUsage(start)
  return (user + system) / 1000 / STEPS
}

async function compare(name: string, settings: string): Promise<void> {
  const specification = parseSpecification(settings)
  const role = { specification, partition: 0 }
  const open = (privacy?: { epsilon: number }) =>
    buildTrainer(trainerConfig(role, { compute: { threads: 1 }, privacy }))
  const trainers = [await open(), await open({ epsilon: 8 })] as const
  const times: [number[], number[]] = [[], []]
  for (let round = 1; round <= rounds; round++) {
    for (const [i, trainer] of trainers.entries()) times[i]!.push(await timeSteps(trainer, round * STEPS))
  }
  const [ordinary, protectedStep] = times.map(each => median(each.slice(1))) as [number, number] // the first round compiles
  const ratio = (protectedStep / ordinary).toFixed(2)
  console.log(`${name}: ${ordinary.toFixed(1)} ms, private ${protectedStep.toFixed(1)} ms, ${ratio} x`)
  for (const trainer of trainers) await trainer.close()
}

await compare('0.83 M parameters, batch 8', 'batch: 8')
await compare('0.03 M parameters, batch 64', 'batch: 64\nmodel: {layers: 2, width: 32, heads: 2, context: 32}')
