import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sequencesIn } from '../../src/compute/data/examples/example-batch.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import { openPartition } from '../../src/compute/trainer/open-run.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { ComputeInit } from '../../src/compute/trainer/trainer-config.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { measuringConfig } from '../../src/peer/starting/setup/measuring-config.ts'
import type { PeftAdapter } from '../../src/pretrained/huggingface/write-peft.ts'
import { identifyFiles } from '../../src/run/opening/identify-files.ts'
import { dataConfig } from '../../src/run/opening/settle-run.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { relativeError } from './relative-error.ts'

const { signal } = new AbortController()

export const chat = (...texts: string[]): object[] =>
  texts.map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content }))

/** What `masked_gradients` of peft_gradients.py returns. */
export interface PeftStep {
  examples: [ids: number[], labels: number[]][]
  loss: number
  gradients: Record<string, number[]>
}

export interface AdapterStep extends Omit<PeftStep, 'gradients'>, Pick<PeftAdapter, 'settings' | 'state'> {
  gradient: Float32Array
  specification: RunSpecification
}

/**
 * One training step of a random adapter on four conversations, as a run makes it.
 * @param folder for its data files
 * @param compute of one peer, or of each stage
 */
export async function adapterStep(
  base: string,
  conversations: readonly object[],
  folder: string,
  compute: ComputeInit | ComputeInit[],
  adapter: object = { rank: 2 },
): Promise<AdapterStep> {
  const files = { data: [join(folder, 'train.jsonl')], validation: [join(folder, 'validation.jsonl')] }
  writeFileSync(files.data[0]!, conversations.map(messages => JSON.stringify({ messages })).join('\n'))
  writeFileSync(files.validation[0]!, JSON.stringify({ messages: conversations[0] }).replace('?', ' today?'))
  const given = parseSpecification(JSON.stringify({ base, adapter, steps: 1 }))
  const specification = await identifyFiles(given, '.', signal, files)
  const forData = await dataConfig(specification, files)
  const run = { specification, partition: 0, tokenizerContent: forData.own.tokenizerContent }
  const config = await measuringConfig(run, { ...files, compute: {} })
  const division = Array.isArray(compute) ? ({ kind: 'stage', count: compute.length } as const) : undefined
  await using resources = new AsyncDisposableStack()
  const trainers: Trainer[] = []
  for (const [part, own] of [compute].flat().entries()) {
    const trainer = await buildTrainer({
      ...config,
      division,
      averagesGradients: true,
      own: { ...config.own, part, compute: own },
    })
    trainers.push(resources.adopt(trainer, each => each.close()))
  }
  const { tensors, length } = layoutParameters(trainers.flatMap(({ layout }) => layout.tensors))
  const stream = random('adapter')
  const parameters = Float32Array.from({ length }, () => 0.01 * stream.normal())
  const offsetOf = ({ layout }: Trainer): number => tensors.find(({ name }) => name === layout.tensors[0]!.name)!.offset
  for (const [i, trainer] of trainers.entries()) {
    trainer.stage?.connect(trainers[(i + 1) % trainers.length]!.stage!)
    await trainer.adopt(parameters.subarray(offsetOf(trainer), offsetOf(trainer) + trainer.layout.length), 0)
  }
  const found = { loss: 0, gradient: new Float32Array(length) }
  await Promise.all(
    trainers.map(trainer =>
      trainer.run(
        1,
        ({ loss }) => Object.assign(found, { loss }),
        signal,
        async gradient => found.gradient.set(gradient, offsetOf(trainer)),
      ),
    ),
  )
  const { train } = await openPartition(forData, 0)
  const examples: PeftStep['examples'] = sequencesIn(train.next()).map(({ tokens, trained }) => [
    tokens,
    tokens.map((token, i) => (trained[i] ? token : -100)),
  ])
  train.close()
  return {
    ...found,
    examples,
    specification,
    settings: specification.model as PeftAdapter['settings'],
    state: { tensors, parameters },
  }
}

/** Relative errors. */
export function errorsAgainst(
  expected: PeftStep,
  { loss, gradient, state }: AdapterStep,
): { loss: number; gradient: number } {
  const theirs = Object.entries(expected.gradients)
  const ordered = state.tensors.flatMap(({ name }) => theirs.find(([key]) => key.endsWith(`.${name}`))![1])
  return { loss: Math.abs(loss / expected.loss - 1), gradient: relativeError(gradient, Float32Array.from(ordered)) }
}
