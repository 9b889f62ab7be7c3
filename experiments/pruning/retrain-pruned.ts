import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { sequenceLoss } from '../../src/compute/decoder/sequence-loss.ts'
import type { ModelMemory } from '../../src/compute/models/model-memory.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { storeTokenizer } from '../../src/run/model/run-tokenizer.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { identifyFiles } from '../../src/run/opening/identify-files.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { Pruner } from '../../src/tasks/shrink/pruner.ts'

/**
 * How far a few steps bring a pruned model back, with a teacher and with the text alone: the loss on held-out text of the same book, and on
 * other text. `node experiments/pruning/retrain-pruned.ts --model model.gguf --share 0`
 */
const { values } = parseArgs({
  options: {
    model: { type: 'string', default: 'model.gguf' },
    remove: { type: 'string', default: '0.3' },
    /** Of the teacher in the loss. */
    share: { type: 'string', default: '1' },
    steps: { type: 'string', default: '20' },
  },
})
const [share, steps] = [Number(values.share), Number(values.steps)]
const signal = new AbortController().signal
const LENGTH = 257

const whole = await openGguf(values.model)
const pruned = await new Pruner(whole, { threads: 2, onProgress: () => {} }).prune(Number(values.remove), signal)
const pages = await Promise.all(
  ['guides/averaging', 'reference/security', 'guides/network', 'guides/dashboard'].map(name =>
    readFile(`docs/${name}.md`, 'utf8'),
  ),
)
const sequences = pages.map(page => whole.tokenizer.encode(page.slice(0, 4000)).subarray(0, LENGTH))

async function otherText({ settings, model }: Pick<typeof whole, 'settings' | 'model'>, memory: ModelMemory) {
  const network = networkOf(settings, model.vocabulary)!
  const decoder = await Decoder.open({ network, memory, weights: 'float32', threads: 2, context: LENGTH })
  return await sequenceLoss(decoder, sequences, signal).finally(() => decoder.close())
}

const settings = {
  model: { ...pruned.settings, context: 128 },
  teacher: values.model,
  data: { partitions: 1 },
  batch: 2,
  steps,
  optimizer: { kind: 'adamw', learningRate: 2e-4 },
  evaluation: { every: steps, batches: 4 },
}
const specification = await identifyFiles(parseSpecification(JSON.stringify(settings)), process.cwd(), signal)
const folder = await mkdtemp(join(tmpdir(), 'murmur-retrain-'))
const tokenizer = await storeTokenizer(runPaths(folder), specification, { directory: process.cwd() })
const teacher = { settings: whole.settings, vocabulary: whole.model.vocabulary, memory: whole.memory }
const role = { specification, partition: 0, tokenizer: tokenizer!.config, models: { teacher } }
const config = trainerConfig(role, { compute: { threads: 2 } })
const trainer = await buildTrainer({ ...config, distillation: share > 0 ? { share } : undefined })
const measure = async (memory: ModelMemory) => ({
  sameBook: (await trainer.evaluate()).loss,
  otherText: await otherText(pruned, memory),
})
await trainer.adopt(pruned.memory.parameters, 0)
const before = await measure(pruned.memory)
const begun = process.cpuUsage()
await trainer.run(steps, () => {}, signal)
const { user, system } = process.cpuUsage(begun)
const parameters = trainer.allocate(trainer.layout.length)
await trainer.snapshot(0, parameters)
const after = await measure({ layout: trainer.layout, parameters })
const processorSeconds = (user + system) / 1e6 / steps
const outcome = { share, steps, whole: await otherText(whole, whole.memory), before, after, processorSeconds }
process.stdout.write(`${JSON.stringify(outcome, null, 2)}\n`)
await trainer.close()
await rm(folder, { recursive: true })
