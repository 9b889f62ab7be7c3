import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { differingSettings } from '../../src/pretrained/architectures/compare-settings.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../src/pretrained/gguf/write-gguf.ts'
import { describeModelFolder } from '../../src/pretrained/huggingface/model-folder.ts'
import { writePeft } from '../../src/pretrained/huggingface/write-peft.ts'
import type { LanguageModel } from '../../src/pretrained/language-model.ts'
import { loadModel } from '../../src/pretrained/load-model.ts'
import { writeModelFolder } from '../../src/tasks/export/write-model-folder.ts'
import { type AdapterStep, adapterStep, chat, errorsAgainst, type PeftStep } from '../support/adapter-step.ts'
import { llamaServer } from '../support/llama-server.ts'
import { runPython, withLlamaCpp, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { processFolder } from '../support/tiny-text.ts'
import { families } from './families.ts'

const { signal } = new AbortController()
const tokens = Array.from({ length: 48 }, (_, i) => (37 * i + 3) % 256)
const conversations = [
  chat('When does the ferry leave?', 'At seven.'),
  chat('When is the café open?', 'From May to October.'),
  chat('Do the bees fly?', '<think>\nIt rains.\n</think>\n\nNo.', 'Later?', 'Yes.'),
  chat('How many hives are there?', 'Nine.', 'Where?', 'Behind the mill.'),
].map(turns => [{ role: 'system', content: 'Be brief.' }, ...turns])

interface Case {
  folder: string
  model: LanguageModel
  warnings: string[]
  step: AdapterStep
  expected: PeftStep & { logits: number[]; exportedLogits: number[]; exportedEos: string }
}

/** Python starts only twice for all families, because importing transformers takes longer than the rest. */
async function prepare(): Promise<Case[]> {
  const root = processFolder()
  const placed = Object.values(families).map(family => ({
    ...family,
    folder: mkdtempSync(join(root, 'family-')),
  }))
  const request = { families: placed, tokens, conversations }
  await runPython('tiny_families.py', { ...request, task: 'save' })
  const ours: Omit<Case, 'expected'>[] = []
  for (const { folder } of placed) {
    const [base, gguf] = [join(folder, 'base'), join(folder, 'model.gguf')]
    const model = await loadModel(await describeModelFolder(base))
    const planned = await planGguf(model, 'float32')
    await writeGguf(gguf, planned, signal)
    await writeModelFolder(join(folder, 'exported'), await openGguf(gguf), undefined, signal)
    const step = await adapterStep(base, conversations, folder, { threads: 1 })
    await writePeft(join(folder, 'adapter'), { ...step, kind: 'llama' })
    ours.push({ folder, model, step, warnings: planned.warnings })
  }
  const expected = await runPython<Case['expected'][]>('tiny_families.py', { ...request, task: 'compute' })
  return ours.map((each, i) => ({ ...each, expected: expected[i]! }))
}

let cases: Promise<Case[]> | undefined

async function caseAt(index: number): Promise<Case> {
  cases ??= prepare()
  return (await cases)[index]!
}

/** Of all positions, with the KV cache: a prompt in two pieces, then token by token. */
async function decodedLogits({ settings, model, memory }: LanguageModel): Promise<Float32Array> {
  const decoder = await Decoder.open({ network: networkOf(settings, model.vocabulary)!, memory, context: 64 })
  const logits = new Float32Array(tokens.length * model.vocabulary)
  for (let done = 0; done < tokens.length; ) {
    const piece = Int32Array.from(tokens.slice(done, done + (done < 40 ? 20 : 1)))
    const step = { first: 0, lengths: [done], tokens: piece, wanted: piece.map((_, i) => i) }
    logits.set(await decoder.run(step), done * model.vocabulary)
    done += piece.length
  }
  await decoder.close()
  return logits
}

interface Completion {
  completion_probabilities: [{ top_logprobs: { id: number; logprob: number }[] }]
}

for (const [index, [name, { eos, lostInLlamaCpp }]] of Object.entries(families).entries()) {
  withPython(
    `${name}: logits equal transformers', also after an export to GGUF and from there to a folder`,
    async t => {
      const { folder, model, expected } = await caseAt(index)
      const found = [await decodedLogits(model), Float32Array.from(expected.exportedLogits)]
      const errors = found.map(logits => relativeError(logits, Float32Array.from(expected.logits)))
      t.log(errors.join())
      t.true(Math.max(...errors) < 1e-4)
      t.is(expected.exportedEos, eos)
      for (const other of ['resaved', 'exported']) {
        t.deepEqual(differingSettings((await describeModelFolder(join(folder, other))).settings, model.settings), [])
      }
    },
  )

  withPython(`${name}: chat tokens, loss mask and adapter gradients of packed examples equal PEFT's`, async t => {
    const { step, expected } = await caseAt(index)
    t.deepEqual(step.examples.map(String).sort(), expected.examples.map(String).sort())
    t.is(step.state.tensors.length, Object.keys(expected.gradients).length)
    const errors = errorsAgainst(expected, step)
    t.log(JSON.stringify(errors))
    t.true(errors.loss < 1e-4 && errors.gradient < 1e-4)
  })

  withLlamaCpp(`${name}: llama.cpp computes the same from the GGUF export, unless the export warns`, async t => {
    const { folder, model, warnings, expected } = await caseAt(index)
    const url = await llamaServer(t, join(folder, 'model.gguf'))
    // The server holds back a token that is half a character, so it is made to choose a letter.
    const request = { prompt: tokens, n_predict: 1, n_probs: 50, grammar: 'root ::= "a"' }
    const response = await fetch(`${url}/completion`, { method: 'POST', body: JSON.stringify(request) })
    const [{ top_logprobs: best }] = ((await response.json()) as Completion).completion_probabilities
    const last = expected.logits.slice(-model.model.vocabulary)
    const normalizer = Math.log(last.reduce((sum, logit) => sum + Math.exp(logit), 0))
    const error = Math.max(...best.map(({ id, logprob }) => Math.abs(last[id]! - normalizer - logprob)))
    t.log(String(error))
    t.is(best.length, request.n_probs)
    t.is(error < 0.02, lostInLlamaCpp === undefined) // its KV cache is float16
    t.is(/will not apply this model's (.*), so/.exec(warnings.join())?.[1], lostInLlamaCpp)
  })
}
