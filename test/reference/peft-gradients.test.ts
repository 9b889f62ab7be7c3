import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { examplesIn } from '../../src/compute/data/examples/example-batch.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import { openPartition } from '../../src/compute/trainer/open-run.ts'
import { random } from '../../src/core/random.ts'
import { identifyFiles } from '../../src/peer/identify-files.ts'
import { measuringConfig } from '../../src/peer/measuring-config.ts'
import { dataConfig } from '../../src/peer/settle-run.ts'
import { parseSpecification } from '../../src/peer/specification/parse.ts'
import { writePeft } from '../../src/pretrained/huggingface/write-peft.ts'
import { hubFolder, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { processFolder } from '../support/tiny-text.ts'

const { signal } = new AbortController()
const chat = (...texts: string[]) => texts.map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content }))
const single = [
  chat('When does the ferry leave?', 'At seven.'),
  chat(
    'When is the café open, and what does it sell?',
    'From May to October, every day but Monday. It sells rye bread and smoked fish.',
  ),
  chat('When it rains, do the bees fly?', 'No'),
]

interface Reference {
  examples: [ids: number[], labels: number[]][]
  loss: number
  gradients: Record<string, number[]>
}

for (const [name, kind, conversations] of [
  [SMOL_LM, 'llama', [...single, chat('How many hives are there?', 'Nine.', 'Where?', 'Behind the mill.')]],
  ['distilbert/distilgpt2', 'gpt', [...single, chat('When in Rome', ', do as the Romans do.')]],
] as const) {
  withPython(`${name}: tokens, masked loss and adapter gradients equal PEFT's`, async t => {
    const base = await hubFolder(name)
    const folder = mkdtempSync(join(processFolder(), 'peft-'))
    const [data, validation] = [[join(folder, 'train.jsonl')], [join(folder, 'validation.jsonl')]]
    writeFileSync(data[0]!, conversations.map(messages => JSON.stringify({ messages })).join('\n'))
    writeFileSync(validation[0]!, JSON.stringify({ messages: chat('Who steers?', 'The pilot.') }))
    const given = parseSpecification(JSON.stringify({ base, adapter: { rank: 2 }, steps: 1 }))
    const specification = await identifyFiles(given, '.', signal, { data, validation })
    const forData = await dataConfig(specification, { data, validation })
    const config = await measuringConfig(
      { specification, partition: 0, tokenizerContent: forData.own.tokenizerContent },
      { data, validation, compute: {} },
    )
    let expected: Reference | undefined

    for (const compute of [{ threads: 1 }, { threads: 2, microBatches: 2 }]) {
      const trainer = await buildTrainer({ ...config, own: { ...config.own, compute } })
      const { tensors, length } = trainer.layout
      const stream = random('adapter')
      const parameters = Float32Array.from({ length }, () => 0.01 * stream.normal())
      await trainer.adopt(parameters, 0)
      const found = { loss: 0, gradient: new Float32Array(length) }
      await trainer.run(
        1,
        ({ loss }) => Object.assign(found, { loss }),
        signal,
        async gradient => found.gradient.set(gradient),
      )
      await trainer.close()

      await writePeft(folder, {
        settings: { rank: 2, alpha: 16, targets: [], context: 1 },
        state: { tensors, parameters },
        kind,
      })
      expected ??= await runPython<Reference>('peft_gradients.py', { base, adapter: folder, conversations })
      const theirs = Object.entries(expected.gradients)
      t.is(theirs.length, tensors.length)
      const gradient = Float32Array.from(
        tensors.flatMap(tensor => theirs.find(([key]) => key.endsWith(`.${tensor.name}`))![1]),
      )
      const errors = {
        loss: Math.abs(found.loss / expected.loss - 1),
        gradient: relativeError(found.gradient, gradient),
      }
      t.log(JSON.stringify({ ...compute, ...errors }))
      t.true(errors.loss < 1e-4 && errors.gradient < 1e-4)
    }

    const { train } = await openPartition(forData, 0)
    const ours = examplesIn(train.next()).map(({ tokens, trained }) => [
      tokens,
      tokens.map((token, i) => (trained[i] ? token : -100)),
    ])
    train.close()
    t.deepEqual(ours.map(String).sort(), expected!.examples.map(String).sort())
  })
}
