import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { tensorValues } from '../../src/compute/replica/named-tensors.ts'
import { buildTrainer } from '../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { ComputeInit, TrainerConfig } from '../../src/compute/trainer/trainer-config.ts'
import { hashFile } from '../../src/core/files/hash-file.ts'
import { folderToGguf } from '../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { tinyModelFolder } from './tiny-model-folder.ts'
import { tinyText } from './tiny-text.ts'
import { tinyTrainerConfig } from './tiny-trainer.ts'

const { signal } = new AbortController()

const FILES = {
  'text.txt': tinyText(20_000),
  'examples.jsonl': Array.from({ length: 60 }, (_, i) =>
    JSON.stringify({ prompt: `${i}`, completion: 'ab'.repeat(1 + (i % 30)) }),
  ).join('\n'),
  'prompted.jsonl': Array.from({ length: 60 }, (_, i) =>
    JSON.stringify({ prompt: `${'x1'.repeat(23)} ${i}`, completion: `${i % 10}z`.repeat(14 + (i % 3)) }),
  ).join('\n'),
}

/** @returns what opens a stage of a tiny LoRA run, or without one its whole model */
export async function setUp(t: ExecutionContext, file: keyof typeof FILES, changes: Partial<TrainerConfig> = {}) {
  const folder = await tinyModelFolder(t)
  const [data, gguf, tokenizer] = [join(folder, file), join(folder, 'base.gguf'), join(folder, 'tokens.json')]
  await writeFile(data, FILES[file])
  await folderToGguf(folder, gguf, signal)
  await writeFile(tokenizer, await ggufTokenizerJson(gguf))
  const base = await storedBase(gguf)
  const config = tinyTrainerConfig(data, {
    model: { kind: 'adapter', rank: 2, alpha: 4, targets: [], context: 100 },
    optimizer: { kind: 'sgd', learningRate: 0.5, momentum: 0 },
    gradientClip: 0,
    ...changes,
  })
  return async (part?: number, { count = 2, ...compute }: ComputeInit & { count?: number } = {}): Promise<Trainer> => {
    const trainer = await buildTrainer({
      ...config,
      division: part === undefined ? undefined : { kind: 'stage', count },
      own: {
        ...config.own,
        part,
        models: { base },
        format: base.format,
        tokenizer: { kind: 'file', file: tokenizer, sha256: await hashFile(tokenizer) },
        compute: { threads: 1, ...compute },
      },
    })
    t.teardown(() => trainer.close())
    return trainer
  }
}

/** The losses of three steps, the validation loss and accuracy, and then the adapter. */
async function outcome(peers: readonly Trainer[]): Promise<number[]> {
  const numbers: number[] = []
  await Promise.all(peers.map((peer, i) => peer.run(3, ({ loss }) => i === 0 && numbers.push(loss), signal)))
  const { loss, metrics } = await peers[0]!.evaluate()
  numbers.push(loss, metrics.accuracy!)
  for (const peer of peers) {
    const tensors = tensorValues({ tensors: peer.layout.tensors, values: (await peer.save()).parameters })
    for (const values of tensors.values()) numbers.push(...values)
  }
  return numbers
}

/** The largest difference between the outcomes of two stages and of the whole model. */
export async function deviation([first, second]: [Trainer, Trainer], whole: Trainer): Promise<number> {
  first.stage!.connect(second.stage!)
  second.stage!.connect(first.stage!)
  const [found, expected] = [await outcome([first, second]), await outcome([whole])]
  return found.length === expected.length
    ? Math.max(...found.map((value, i) => Math.abs(value - expected[i]!)))
    : Infinity
}
