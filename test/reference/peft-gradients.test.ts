import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { writePeft } from '../../src/pretrained/huggingface/write-peft.ts'
import { adapterStep, chat, errorsAgainst, type PeftStep } from '../support/adapter-step.ts'
import { hubFolder, PYTORCH_ON_CPU, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { processFolder } from '../support/tiny-text.ts'

Object.assign(process.env, PYTORCH_ON_CPU)

const PYTORCH = { backend: 'pytorch', threads: 1 } as const

/** For GPT-2. python/tests/test_worker.py has the other families. */
const STAGES = (['pytorch', 'cpu', 'pytorch'] as const).map(backend => ({ backend, threads: 1 }))

const single = [
  chat('When does the ferry leave?', 'At seven.'),
  chat(
    'When is the café open, and what does it sell?',
    'From May to October, every day but Monday. It sells rye bread and smoked fish.',
  ),
  chat('When it rains, do the bees fly?', 'No'),
]

for (const [name, kind, conversations] of [
  [SMOL_LM, 'llama', [...single, chat('How many hives are there?', 'Nine.', 'Where?', 'Behind the mill.')]],
  ['distilbert/distilgpt2', 'gpt', [...single, chat('When in Rome', ', do as the Romans do.')]],
] as const) {
  withPython(`${name}: tokens, masked loss and adapter gradients equal PEFT's`, async t => {
    const base = await hubFolder(name)
    const folder = mkdtempSync(join(processFolder(), 'peft-'))
    let expected: PeftStep | undefined
    for (const compute of [
      { threads: 1 },
      { threads: 2, microBatches: 2 },
      PYTORCH,
      ...(kind === 'gpt' ? [STAGES] : []),
    ]) {
      const step = await adapterStep(base, conversations, folder, compute)
      await writePeft(folder, { ...step, kind })
      expected ??= await runPython<PeftStep>('peft_gradients.py', { base, adapter: folder, conversations })
      t.is(Object.keys(expected.gradients).length, step.state.tensors.length)
      const errors = errorsAgainst(expected, step)
      t.log(JSON.stringify({ compute, ...errors }))
      // The reference has float64. In float32, torch's cross-entropy on a CPU moves a gradient by 2e-4.
      t.true(errors.loss < 1e-4 && errors.gradient < (compute === PYTORCH ? 5e-4 : 1e-4))
      t.deepEqual(step.examples.map(String).sort(), expected.examples.map(String).sort())
    }
  })
}
