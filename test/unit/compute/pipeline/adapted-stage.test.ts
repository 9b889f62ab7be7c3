import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { tensorValues } from '../../../../src/compute/replica/named-tensors.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { hashFile } from '../../../../src/core/hash-file.ts'
import { sharedFloats } from '../../../../src/core/parameters.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokenizerJson } from '../../../../src/pretrained/gguf/gguf-tokenizer.ts'
import { storedBase } from '../../../../src/pretrained/gguf/locate-tensors.ts'
import { tinyModelFolder } from '../../../support/tiny-model-folder.ts'
import { tinyText } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const { signal } = new AbortController()

const FILES = {
  'text.txt': tinyText(20_000),
  'examples.jsonl': Array.from({ length: 60 }, (_, i) =>
    JSON.stringify({ prompt: `${i}`, completion: 'ab'.repeat(1 + (i % 30)) }),
  ).join('\n'),
}

async function setUp(t: ExecutionContext, file: keyof typeof FILES) {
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
  })
  return async (part?: number, { count = 2, memory }: { count?: number; memory?: number } = {}): Promise<Trainer> => {
    const trainer = await buildTrainer({
      ...config,
      division: part === undefined ? undefined : { kind: 'stage', count },
      own: {
        ...config.own,
        part,
        models: { base },
        format: base.format,
        tokenizer: { kind: 'file', file: tokenizer, sha256: await hashFile(tokenizer) },
        compute: { threads: 1, memory },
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

for (const file of ['text.txt', 'examples.jsonl'] as const) {
  test.serial(`on ${file}, two stages train the adapter of the unsplit model, one of them from disk`, async t => {
    const open = await setUp(t, file)
    const [first, second] = [await open(0), await open(1, { memory: 1e6 })]
    t.regex(second.description.memory!.summary, /read from disk.*recomputed/)
    first.stage!.connect(second.stage!)
    second.stage!.connect(first.stage!)
    const [found, expected] = [await outcome([first, second]), await outcome([await open()])]
    t.is(found.length, expected.length)
    const furthest = Math.max(...found.map((value, i) => Math.abs(value - expected[i]!)))
    t.true(furthest < 1e-5, `${furthest}`)
  })
}

test.serial('too many stages, and sequences of a length that the run does not have, are refused', async t => {
  const open = await setUp(t, 'text.txt')
  await t.throwsAsync(open(0, { count: 3 }), { message: /at most 2, the layers of the base/ })
  const { stage } = await open(1)
  stage!.connect({ pass: async () => 0 })
  const values = sharedFloats(33 * 64)
  await t.throwsAsync(stage!.pass({ id: 'a', trains: false }, values, values, signal), { code: 'MESSAGE_INVALID' })
})
