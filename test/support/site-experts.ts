import { tensorValues } from '../../src/compute/replica/named-tensors.ts'
import type { StateVector } from '../../src/compute/replica/replica.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { measuringConfig } from '../../src/peer/starting/setup/measuring-config.ts'
import type { TrainerMachine } from '../../src/run/model/trainer-settings.ts'
import { identifyFiles } from '../../src/run/opening/identify-files.ts'
import { dataConfig } from '../../src/run/opening/settle-run.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { fileWith, jsonl } from './data-files.ts'

/** All sites get the same prompts, and each has an answer of its own. */
export function siteFiles(completion: string): { data: [string]; validation: [string] } {
  const from = (first: number): string =>
    fileWith('a.jsonl', jsonl(Array.from({ length: 12 }, (_, i) => ({ prompt: `box ${first + i}`, completion }))))
  return { data: [from(10)], validation: [from(30)] }
}

/** A fine-tuning with an expert at each site. */
export async function expertRun(base: string, settings: object = {}): Promise<RunSpecification> {
  const run = {
    base,
    adapter: { rank: 2, expert: true },
    data: { partitions: 1 },
    batch: 2,
    steps: 30,
    optimizer: { kind: 'adamw', learningRate: 0.01 },
    schedule: { warmup: 0 },
    evaluation: { batches: 1 },
    ...settings,
  }
  return await identifyFiles(parseSpecification(JSON.stringify(run)), '.', new AbortController().signal, siteFiles('a'))
}

/** A trainer in this thread. The caller closes it. */
export async function siteTrainer(specification: RunSpecification, machine: Partial<TrainerMachine>): Promise<Trainer> {
  const { tokenizerContent } = (await dataConfig(specification, machine)).own
  const role = { specification, partition: 0, tokenizerContent }
  return await buildTrainer(await measuringConfig(role, { compute: { threads: 1 }, ...machine }))
}

/** The norm of an adapter's B matrices, which begin as zeros. */
export function normOfB(adapter: StateVector): number {
  const squares = [...tensorValues(adapter)].flatMap(([name, values]) =>
    name.includes('lora_B') ? values.reduce((sum, value) => sum + value ** 2, 0) : [],
  )
  return Math.sqrt(squares.reduce((sum, each) => sum + each))
}
