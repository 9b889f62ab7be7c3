import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { adaptedModel } from '../../src/run/adapters/adapted-model.ts'
import type { OpenedCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { writeAdapterFolder } from '../../src/tasks/export/write-model-folder.ts'
import { type AdapterStep, adapterStep, chat, type PeftStep } from '../support/adapter-step.ts'
import { hubFolder, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { processFolder } from '../support/tiny-text.ts'
import { families } from './families.ts'

const { signal } = new AbortController()
const virtualTokens = 5
const tokens = [40, 77, 114, 151, 188, 225]
const conversations = [
  chat('When does the ferry leave?', 'At seven.'),
  chat('When is the café open?', 'From May to October.'),
  chat('When it rains, do the bees fly?', 'No'),
  chat('When in Rome', ', do as the Romans do.'),
]

interface Case {
  base: string
  adapter: string
  step: AdapterStep
  logits: Float32Array
  /** Of the exported prompt over ours. */
  scale: number
}

async function tuneAndExport(base: string): Promise<Case> {
  const adapter = mkdtempSync(join(processFolder(), 'prompt-'))
  const step = await adapterStep(base, conversations, adapter, { threads: 1 }, { virtualTokens })
  const checkpoint = { path: adapter, specification: step.specification, state: step.state } as OpenedCheckpoint
  const model = await adaptedModel(checkpoint)
  await writeAdapterFolder(adapter, model, checkpoint, signal)
  const network = networkOf(model.settings, model.model.vocabulary)!
  const decoder = await Decoder.open({ ...model, network, context: 16 })
  const all = Int32Array.of(...new Int32Array(virtualTokens), ...tokens)
  const logits = (await decoder.run({ first: 0, lengths: [0], tokens: all, wanted: all.map((_, i) => i) })).slice()
  await decoder.close()
  return { base, adapter, step, logits, scale: network.embeddings.scale ?? 1 }
}

withPython(
  "a soft prompt has PEFT's logits, loss and gradient, with RoPE, learned positions and scaled embeddings",
  async t => {
    const folder = mkdtempSync(join(processFolder(), 'gemma-'))
    await runPython('tiny_families.py', { task: 'save', families: [{ ...families['Gemma 3'], folder }], conversations })
    const ours: Case[] = []
    for (const base of [join(folder, 'base'), await hubFolder(SMOL_LM), await hubFolder('distilbert/distilgpt2')])
      ours.push(await tuneAndExport(base))
    const cases = ours.map(({ base, adapter }) => ({ base, adapter }))
    const theirs = await runPython<(PeftStep & { logits: number[] })[]>('peft_prompt.py', {
      cases,
      tokens,
      conversations,
    })
    for (const [i, { base, step, logits, scale }] of ours.entries()) {
      const expected = theirs[i]!
      const gradient = Float32Array.from(Object.values(expected.gradients).flat(), value => value * scale)
      const errors = {
        logits: relativeError(logits, Float32Array.from(expected.logits)),
        loss: Math.abs(step.loss / expected.loss - 1),
        gradient: relativeError(step.gradient, gradient),
      }
      t.log(JSON.stringify(errors))
      t.true(Math.max(...Object.values(errors)) < 1e-4, base)
    }
  },
)
