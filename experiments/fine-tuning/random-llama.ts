/**
 * Writes a GGUF file of Llama 3 8B's shape with random weights in Q4_0 (4.5 GB), for `murmur bench finetune`. The weights repeat, but
 * no two matrices are equal: ONNX Runtime would hold those only once.
 *
 *   node experiments/fine-tuning/random-llama.ts <out.gguf> [layers]
 */
import { open } from 'node:fs/promises'
import { byteAlphabet } from '../../src/compute/data/tokenizers/tokenizer-json.ts'
import { createFrozen } from '../../src/compute/models/create-frozen.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { blockFormats, formatNumbers } from '../../src/compute/weights/block-formats.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { storeArchitecture } from '../../src/pretrained/gguf/architectures.ts'
import { encodeGgufHeader, padding, type StoredValues } from '../../src/pretrained/gguf/header-bytes.ts'

const [path, layers = 32] = process.argv.slice(2)
const vocabulary = 128_256
const sizes = { layers: Number(layers), width: 4096, heads: 32, keyValueHeads: 8, inner: 14_336, context: 8192 }
const settings = createModel.settings.parse({ kind: 'llama', ...sizes, rotaryBase: 500_000, tied: false })
const { parameters } = await createFrozen({ settings, vocabulary })
const { values, stored } = storeArchitecture(settings)

const alphabet = byteAlphabet()
const merges = alphabet.flatMap(a => alphabet.map(b => [a, b]))
merges.push(...merges.slice(0, vocabulary - alphabet.length - merges.length).map(pair => [pair.join(''), 'e']))
const tokenizer: StoredValues = {
  'tokenizer.ggml.model': { type: 'string', value: 'gpt2' },
  'tokenizer.ggml.pre': { type: 'string', value: 'llama-bpe' },
  'tokenizer.ggml.tokens': { type: 'string', value: [...alphabet, ...merges.map(pair => pair.join(''))] },
  'tokenizer.ggml.merges': { type: 'string', value: merges.map(pair => pair.join(' ')) },
}

const bytesOf = (type: number, count: number): number =>
  (count / blockFormats[type]!.values) * blockFormats[type]!.bytes
const tensors = layoutParameters(parameters).tensors.map(({ name, shape, length }) => {
  const type = shape.length === 1 ? formatNumbers.F32 : formatNumbers.Q4_0
  return { name: stored.nameOf(name), shape, type, bytes: bytesOf(type, length) }
})

// A prime number of blocks, so that no two rows of a matrix are equal.
const stream = random('weights')
const weights = Float32Array.from({ length: 32 * 131_071 }, () => 0.02 * stream.normal())
const blocks = new Uint8Array(bytesOf(formatNumbers.Q4_0, weights.length))
blockFormats[formatNumbers.Q4_0]!.encode!(weights, new DataView(blocks.buffer))
const gains = new Uint8Array(new Float32Array(sizes.width).fill(1).buffer)

await using file = await open(path!, 'w')
await file.writeFile(encodeGgufHeader({ ...values, ...tokenizer }, tensors))
for (const [index, { type, bytes }] of tensors.entries()) {
  new DataView(blocks.buffer).setUint16(2, index) // the first codes, behind their scale
  const source = type === formatNumbers.F32 ? gains : blocks
  for (let left = bytes; left > 0; left -= source.length) await file.writeFile(source.subarray(0, left))
  await file.writeFile(padding(bytes))
}
