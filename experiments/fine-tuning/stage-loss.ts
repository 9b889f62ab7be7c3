// What do packing, the 6-bit code and stale steps together cost a fine-tuning in three stages?
//   node experiments/fine-tuning/stage-loss.ts <model folder> <RNNLG> [factor of the default rate] [steps] [batch]
// The stages are real trainers that call each other through the real protocol, in one process, with what `staleness: auto` chooses on a slow
// link. The unsplit model trains on the same batches, and scores both adapters on RNNLG's test examples in float32.
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { tensorValues } from '../../src/compute/replica/named-tensors.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { systemClock } from '../../src/core/clock.ts'
import { hashFile } from '../../src/core/hash-file.ts'
import { Reputation } from '../../src/core/reputation.ts'
import { silentTelemetry } from '../../src/core/telemetry.ts'
import { memoryNetwork } from '../../src/network/memory.ts'
import { connectShard } from '../../src/peer/shards/hosting/shard-calls.ts'
import { folderToGguf } from '../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'

const [model, data, factor = '1', steps = '100', batch = '2'] = process.argv.slice(2) as [string, string, ...string[]]
/** Examples whose prompt and answer have more characters together are left out, to save time. */
const MOST_CHARACTERS = 130
const TEST_EXAMPLES = 40
const { signal } = new AbortController()

await using folder = await mkdtempDisposable(join(tmpdir(), 'stage-loss-'))
const [gguf, tokenizer] = [join(folder.path, 'base.gguf'), join(folder.path, 'tokenizer.json')]
await folderToGguf(model, gguf, signal)
await writeFile(tokenizer, await ggufTokenizerJson(gguf))
const base = await storedBase(gguf)

async function examples(part: string, isChosen: (characters: number, line: number) => boolean): Promise<string[]> {
  const lines = (await readFile(join(data, `restaurant-${part}.jsonl`), 'utf8')).trim().split('\n')
  const kept = lines.filter((line, i) => isChosen(Object.values(JSON.parse(line)).join('').length, i))
  await writeFile(join(folder.path, `${part}.jsonl`), kept.join('\n'))
  return [join(folder.path, `${part}.jsonl`)]
}
const files = {
  data: await examples('train', characters => characters <= MOST_CHARACTERS),
  validation: await examples('test', (_, line) => line < TEST_EXAMPLES),
}

const settings = {
  base: gguf,
  adapter: { context: 192 },
  steps: +steps,
  batch: +batch,
  evaluation: { batches: TEST_EXAMPLES },
}
const run = parseSpecification(JSON.stringify(settings))
const rate = +factor * run.optimizer.learningRate

async function open(part?: number): Promise<Trainer> {
  const specification = {
    ...run,
    optimizer: { ...run.optimizer, learningRate: rate },
    ...(part !== undefined && { stages: 3 }),
  }
  const pinned = { kind: 'file', file: tokenizer, sha256: await hashFile(tokenizer) } as const
  const role = { specification, partition: 0, part, tokenizer: pinned, models: { base } }
  const config = trainerConfig(role, { ...files, compute: { threads: 1 }, skipsAnswers: true })
  return await buildTrainer({ ...config, own: { ...config.own, format: base.format } })
}

const train = (trainer: Trainer, name?: string) =>
  trainer.run(+steps, ({ step, loss }) => name && step % 10 === 0 && console.error(name, step, loss), signal)

const network = memoryNetwork()
const transports = ['stage-0', 'stage-1', 'stage-2'].map(name => network.transport(name))
const stages: Trainer[] = []
for (const transport of transports) await transport.start()
for (const [part, transport] of transports.entries()) {
  const trainer = await open(part)
  const ports = { transport, clock: systemClock, telemetry: silentTelemetry, reputation: new Reputation(systemClock) }
  await connectShard({
    ...ports,
    trainer,
    run: 'loss',
    format: 'int6',
    staleness: 1,
    hosts: name => [name],
  })!.server.start()
  for (const other of transports) if (other !== transport) await transport.learn(other.id, other.addresses())
  stages.push(trainer)
}
await Promise.all(stages.map((stage, i) => train(stage, i === 0 ? 'stages' : undefined)))
const adapter = new Map<string, Float32Array>()
for (const stage of stages) {
  const { parameters: values } = await stage.save()
  for (const entry of tensorValues({ tensors: stage.layout.tensors, values })) adapter.set(...entry)
  await stage.close()
}
for (const transport of transports) await transport.stop()

const whole = await open()
await train(whole, 'unsplit')
const unsplit = (await whole.evaluate()).loss
const parameters = new Float32Array(whole.layout.length)
for (const { name, offset } of whole.layout.tensors) parameters.set(adapter.get(name)!, offset)
await whole.adopt(parameters, +steps)
const staged = (await whole.evaluate()).loss
console.log(
  JSON.stringify({
    rate,
    steps: +steps,
    batch: +batch,
    data: whole.description.data,
    unsplit,
    staged,
    gap: staged - unsplit,
  }),
)
await whole.close()
