import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseTokenizer } from '../../src/compute/data/tokenizers/parse-tokenizer.ts'
import { type Random, random } from '../../src/core/math/random.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { allFinite } from '../../src/core/vectors/vector.ts'
import type { Encoding } from '../../src/exchange/compression/codec.ts'
import { type CodecId, codecs } from '../../src/exchange/compression/codecs.ts'
import { randomK, topK } from '../../src/exchange/compression/sparsifiers.ts'
import { directionsLength } from '../../src/exchange/sparse/directions.ts'
import { addExactly } from '../../src/exchange/sparse/entries.ts'
import { sumsLength } from '../../src/exchange/sparse/moment-sums.ts'
import { cutRanges } from '../../src/exchange/sparse/ranges.ts'
import { decodeUpdate, encodeUpdate } from '../../src/exchange/sparse/update.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { parseInvitation } from '../../src/run/access/invitation.ts'
import { readCheckpoint, writeCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { parseEvent } from '../../src/run/records/read-events.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { clock, noise, updateOf } from '../support/sparse-updates.ts'
import { tinyGpt2, tinyLlama } from '../support/tiny-gguf.ts'
import { tinyTokenizerJson } from '../support/tiny-tokenizer.ts'

/** Reads what came from elsewhere without a conversation: encoded values and files. */
export interface Decoder {
  name: string
  originals: readonly Uint8Array[]
  /** How many times more of its messages are tried than of others: a file costs far more than a few values. */
  weight: number
  /** @throws MurmurError if it is damaged; any other error if the decoder is wrong, or believes what cannot be */
  read(bytes: Uint8Array): void | Promise<void>
}

const VALUES = 700

/** @param folder for files */
export async function decoders(folder: string): Promise<Decoder[]> {
  return [
    ...valueDecoders(),
    await updateDecoder(),
    await tokenizerDecoder(),
    await checkpointDecoder(folder),
    ggufDecoder(folder),
    invitation,
    event,
  ]
}

/** Each codec, and each compressor over each codec. */
function valueDecoders(): Decoder[] {
  const encodings = (Object.keys(codecs) as CodecId[]).flatMap(codec => {
    const init = { fraction: 0.1, values: codecs[codec] }
    return [
      { name: codec, encoding: codecs[codec] },
      { name: `top-k of ${codec}`, encoding: topK(init) },
      { name: `random-k of ${codec}`, encoding: randomK({ ...init, seed: 'fuzz' }) },
    ]
  })
  return encodings.map(({ name, encoding }) => ({
    name,
    weight: 100,
    originals: [1, 100].map(size => encoded(encoding, random(name), size)),
    read: bytes => readValues(encoding, bytes),
  }))
}

function encoded(encoding: Encoding, stream: Random, size: number): Uint8Array {
  return Buffer.concat([...encoding.encode(new Float32Array(VALUES).map(() => size * stream.normal()))])
}

/** What is taken is finite, and touches nothing beside its place. */
function readValues(encoding: Encoding, bytes: Uint8Array): void {
  const room = new Float32Array(VALUES + 2).fill(7)
  const decoder = encoding.decoder(room.subarray(1, -1))
  const middle = bytes.length >> 1
  for (const chunk of [bytes.subarray(0, middle), bytes.subarray(middle)]) decoder.write(chunk)
  decoder.end()
  if (!allFinite(room)) throw new Error('The decoder took values that are not finite')
  if (room[0] !== 7 || room.at(-1) !== 7) throw new Error('The decoder wrote beside its place')
}

async function updateDecoder(): Promise<Decoder> {
  const ranges = cutRanges([
    { offset: 0, length: VALUES, shape: [7, 100] },
    { offset: VALUES, length: 2, shape: [2], statistic: true },
  ])
  const update = await updateOf(ranges[0]!, noise(VALUES + 2, 'fuzz'), 0.1)
  return {
    name: 'sparse update',
    weight: 100,
    originals: [
      update,
      {
        ...update,
        directions: new Int8Array(directionsLength(update.part)),
        sums: new Uint8Array(sumsLength(update.part)),
      },
    ].map(encodeUpdate),
    async read(bytes) {
      const room = new Float32Array(2 * VALUES)
      for (const chunk of (await decodeUpdate(bytes, ranges, clock)).chunks) addExactly(room, chunk)
      if (!allFinite(room)) throw new Error('The update has values that are not finite')
      if (room.subarray(VALUES).some(Boolean)) throw new Error('The update wrote beside its place')
    },
  }
}

async function tokenizerDecoder(): Promise<Decoder> {
  return {
    name: 'tokenizer.json',
    weight: 1,
    originals: [new TextEncoder().encode(JSON.stringify(tinyTokenizerJson()))],
    async read(bytes) {
      const tokenizer = await parseTokenizer(bytes, 'tokenizer.json')
      const tokens = tokenizer.encode('the starlings turn')
      if (tokens.some(token => token < 0 || token >= tokenizer.vocabulary)) {
        throw new Error(`The tokenizer gave a token beyond its vocabulary of ${tokenizer.vocabulary}`)
      }
    },
  }
}

async function checkpointDecoder(folder: string): Promise<Decoder> {
  const stream = random('checkpoint')
  const tensors = [{ name: 'w', shape: [6, 5], offset: 0, length: 30, shard: 'all' }]
  const parameters = sharedFloats(30).map(() => stream.normal())
  const state = {
    ...{ tensors, parameters, step: 3, optimizerAge: 3, tokens: 512, batches: stream.save(), runId: 'f00d' },
    ...{ specification: '{}', optimizer: { moment: { tensors, values: parameters } } },
  }
  const { path } = await writeCheckpoint(folder, state, { keep: 1 })
  const damaged = join(folder, 'damaged.safetensors')
  return {
    name: 'checkpoint',
    weight: 5,
    originals: [await readFile(path)],
    async read(bytes) {
      await writeFile(damaged, bytes)
      const { state } = await readCheckpoint(damaged)
      if (!allFinite(state.parameters)) throw new Error('The checkpoint has parameters that are not finite')
    },
  }
}

function ggufDecoder(folder: string): Decoder {
  const damaged = join(folder, 'damaged.gguf')
  return {
    name: 'gguf',
    weight: 1,
    originals: [ggufFile(tinyGpt2()), ggufFile(tinyLlama())],
    async read(bytes) {
      await writeFile(damaged, bytes)
      const { memory, model, tokenizer } = await openGguf(damaged)
      if (!allFinite(memory.parameters)) throw new Error('The model has parameters that are not finite')
      const tokens = tokenizer.encode('the starlings turn')
      if (tokens.some(token => token >= model.vocabulary))
        throw new Error('The tokenizer has tokens that the model lacks')
    },
  }
}

const text = (line: string) => new TextEncoder().encode(line)

const invitation: Decoder = {
  name: 'invitation',
  weight: 20,
  originals: [
    text(
      '/ip4/10.0.0.2/tcp/4001/p2p/12D3KooWJbJFaZ1dwpuu9tQY3ELCKCpWMJc1dSRVbcMwhiRhpA2Y#0123456789abcdef0123456789abcdef',
    ),
  ],
  read: bytes => void parseInvitation(new TextDecoder().decode(bytes)),
}

const event: Decoder = {
  name: 'events.jsonl',
  weight: 20,
  originals: [text('{"type":"checkpoint","step":3,"path":"a","bytes":5,"ms":1,"time":1,"by":"a"}')],
  read: bytes => void parseEvent(new TextDecoder().decode(bytes)),
}
