import { type FileHandle, open } from 'node:fs/promises'
import * as z from 'zod'
import type { StateVector } from '../../compute/replica/replica.ts'
import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import { failedTo, storageError } from '../../core/files/storage.ts'
import { requireFreeMemory } from '../../core/machine/require-free-memory.ts'
import type { RandomState } from '../../core/math/random.ts'
import { storedValues } from '../../core/model/aligned-layout.ts'
import { expertsIn } from '../../core/model/shard-layout.ts'
import { checkTag, formatTag } from '../../core/stored-formats.ts'
import { type LongSource, pagesOf } from '../../core/vectors/long-vector.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import {
  elements,
  encodeHeader,
  invalidCheckpoint,
  type PlacedTensor,
  type SafetensorsHeader,
  type StoredTensor,
} from '../../pretrained/huggingface/safetensors.ts'
import { readAll, readHeader } from '../../pretrained/huggingface/safetensors-file.ts'
import { migrateCheckpointTag } from '../migrations/checkpoint.ts'
import { CheckpointHash, knownPieces } from './checkpoint-hash.ts'
import { type SavedProgress, savedProgress } from './saved-progress.ts'

/** Everything a peer needs to continue exactly where it was. It is stored as one safetensors file. */
export interface CheckpointState {
  /** The model's tensors in the order of the flat vectors: a layout's `tensors`. */
  tensors: readonly StoredTensor[]
  /**
   * Names of the shards that the peer hosted. The values of the others are its own alone, not the swarm's.
   * @default all
   */
  hosts?: readonly string[] | undefined
  parameters: Float32Array
  /** The optimizer's state vectors by name. */
  optimizer: Readonly<Record<string, StateVector>>
  /** The number of local steps finished. */
  step: number
  /** The number of updates since the optimizer's state was zero. */
  optimizerAge: number
  /** The number of tokens that this peer has trained on. */
  tokens: number
  /** The number of tokens that each of the other peers had trained on. @default none */
  othersTokens?: Readonly<Record<string, number>>
  progress?: SavedProgress | undefined
  /** The content of the router, where the model has experts. */
  router?: Uint8Array | undefined
  /** The state of the random generator that draws the batches. */
  batches: RandomState
  runId: string
  /** The run's canonical specification. */
  specification: string
}

/** A checkpoint whose parameters need not be in memory: they are read page by page. */
export interface PagedCheckpoint extends Omit<CheckpointState, 'parameters'> {
  parameters: LongSource
}

/** What the checkpoint must match. */
export interface ExpectedCheckpoint {
  runId?: string
  /** The model's tensors: a layout's `tensors`. */
  tensors?: readonly StoredTensor[]
}

/** The `format` in the file's metadata. Hugging Face's transformers refuses a file without it. */
const FORMAT = 'pt'
const KIND = formatTag('checkpoint')
/** Stands in for the hash while that is computed. It is as long as the hash, so the header's length stays the same. */
const NO_HASH = '0'.repeat(64)
/**
 * The number of bytes copied, hashed and written or read at a time. Other work of this thread waits for one such chunk
 * at most.
 */
const CHUNK = 1024 * 1024

const whole = z
  .string()
  .regex(/^\d{1,16}$/)
  .transform(Number)
  .refine(Number.isSafeInteger)
const listed = <T extends z.ZodType>(schema: T) => z.preprocess(text => JSON.parse(String(text)) as unknown, schema)
const word = z.int().min(0).max(0xffffffff)
const metadataSchema = z.object({
  pieces: listed(z.array(z.int().min(1))).optional(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  runId: z.string().min(1),
  specification: z.string().min(1),
  step: whole,
  optimizerAge: whole,
  tokens: whole,
  othersTokens: listed(z.record(z.string(), z.int().nonnegative())).optional(),
  progress: listed(savedProgress).optional(),
  batches: listed(z.tuple([word, word, word, word])),
  optimizer: listed(z.array(z.string().regex(/^\w+$/)).max(16)),
  hosts: listed(z.array(z.string())).optional(),
  router: z
    .base64()
    .transform(text => new Uint8Array(Buffer.from(text, 'base64')))
    .optional(),
})

/**
 * Writes a checkpoint into an open, empty file, with a SHA-256 of the whole of it in its metadata. Copies one chunk at
 * a time, so that the hash is right even if the vectors change meanwhile; the caller must leave them as they are.
 * @returns the file's size in bytes, and that hash
 */
export async function writeCheckpointFile(
  file: FileHandle,
  state: PagedCheckpoint,
): Promise<{ bytes: number; sha256: string }> {
  const pieces = knownPieces(state.tensors, state.parameters)
  const lengths = pieces?.map(({ length }) => length)
  const encode = (sha256: string) =>
    encodeHeader({
      tensors: storedTensors(state.tensors, state.optimizer),
      metadata: {
        format: FORMAT,
        checkpoint: KIND,
        ...(pieces && { pieces: JSON.stringify(lengths) }),
        sha256,
        runId: state.runId,
        specification: state.specification,
        step: String(state.step),
        optimizerAge: String(state.optimizerAge),
        tokens: String(state.tokens),
        ...(state.othersTokens && { othersTokens: JSON.stringify(state.othersTokens) }),
        ...(state.progress && { progress: JSON.stringify(state.progress) }),
        batches: JSON.stringify(state.batches),
        optimizer: JSON.stringify(Object.keys(state.optimizer)),
        ...(state.hosts && { hosts: JSON.stringify(state.hosts) }),
        ...(state.router && { router: Buffer.from(state.router).toString('base64') }),
      },
    })
  const header = encode(NO_HASH)
  const hash = new CheckpointHash(header, lengths)
  for (const { sha256 } of pieces ?? []) hash.endPiece(sha256)
  let position = header.length
  const staging = new Uint8Array(CHUNK)
  const append = async (vector: Float32Array, { isKnown = false, isPage = false } = {}): Promise<void> => {
    const bytes = rawBytes(vector)
    for (let start = 0; start < bytes.length; start += CHUNK) {
      const part = bytes.subarray(start, start + CHUNK)
      const chunk = isPage ? part : staging.subarray(0, part.length)
      if (!isPage) copyBytes(chunk, 0, part)
      // Another thread writes the chunk while this one hashes it.
      const writing = writeAll(file, chunk, position)
      if (!isKnown) hash.update(chunk)
      await writing
      position += chunk.length
    }
  }
  // A page is a copy already.
  const source = { isKnown: pieces !== undefined, isPage: !(state.parameters instanceof Float32Array) }
  for await (const values of storedValues(state.tensors, state.parameters)) await append(values, source)
  for (const { values } of Object.values(state.optimizer)) await append(values)
  const sha256 = hash.hex()
  await writeAll(file, encode(sha256), 0)
  return { bytes: position, sha256 }
}

/**
 * Reads a checkpoint and checks all of it. The vectors lie over SharedArrayBuffers, ready for a trainer.
 * @throws MurmurError `CHECKPOINT_INVALID` when it is cut short, altered or of another model, `RUN_MISMATCH` when it is
 * of another run, `STORAGE_FAILED` when it cannot be read
 */
export async function readCheckpointFile(path: string, expected: ExpectedCheckpoint = {}): Promise<CheckpointState> {
  return (await readWith(path, { ...expected, isPaged: false })) as CheckpointState
}

/** Like `readCheckpointFile`, but leaves the parameters in the file, which must not be replaced while they are used. */
export function readPagedCheckpoint(path: string, expected: ExpectedCheckpoint): Promise<PagedCheckpoint> {
  return readWith(path, { ...expected, isPaged: true })
}

type Reading = ExpectedCheckpoint & { isPaged: boolean }

const readWith = (path: string, reading: Reading): Promise<PagedCheckpoint> =>
  withFile(path, file => readOpenFile(file, path, reading))

async function withFile<T>(path: string, read: (file: FileHandle) => Promise<T>): Promise<T> {
  let file: FileHandle | undefined
  try {
    file = await open(path, 'r')
    return await read(file)
  } catch (error) {
    throw storageError('read the checkpoint', path, error)
  } finally {
    await file?.close()
  }
}

/**
 * Reads the names of the experts that the peer of a checkpoint hosted, without reading the rest of it.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readExperts(path: string): Promise<string[]> {
  return await readFromHeader(path, header => {
    const { hosts } = readMetadata(header, path)
    return expertsIn(header.tensors).filter(name => hosts?.includes(name) ?? true)
  })
}

/**
 * Reads the names of the shards that a checkpoint's peer hosted, without reading the rest of it.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readHosts(path: string): Promise<readonly string[]> {
  return await readFromHeader(path, header => readMetadata(header, path).hosts ?? [])
}

/** Reads a checkpoint's step, progress and run id, without reading the rest of it. */
export function readProgress(path: string): Promise<Pick<CheckpointState, 'step' | 'progress' | 'runId'>> {
  return readFromHeader(path, header => readMetadata(header, path))
}

async function readFromHeader<T>(
  path: string,
  read: (header: Awaited<ReturnType<typeof readHeader>>['header']) => T,
): Promise<T> {
  await using file = await open(path, 'r').catch(failedTo('read the checkpoint', path))
  return read((await readHeader(file, path)).header)
}

async function readOpenFile(file: FileHandle, path: string, expected: Reading): Promise<PagedCheckpoint> {
  const { prefix, json, header, start } = await readHeader(file, path)
  const { sha256, pieces, optimizer: names, ...rest } = readMetadata(header, path)
  const { tensors, state } = ownTensors(header.tensors, names, path)
  requireExpected({ ...rest, tensors }, expected, path)
  const values = header.tensors.reduce((sum, { shape }) => sum + elements(shape), 0)
  const length = tensors.reduce((sum, { shape }) => sum + elements(shape), 0)
  requireFreeMemory(path, (expected.isPaged ? values - length : values) * Float32Array.BYTES_PER_ELEMENT)

  const hash = new CheckpointHash(Buffer.concat([prefix, withoutHash(json, sha256)]), pieces)
  let position = start
  const readVector = async (tensors: readonly StoredTensor[]) => {
    const vector = sharedFloats(tensors.reduce((sum, tensor) => sum + elements(tensor.shape), 0))
    await readHashed(file, rawBytes(vector), position, hash, path)
    position += vector.byteLength
    return vector
  }
  const leaveInFile = async (): Promise<LongSource> => {
    const read = (offset: number, into: Float32Array): Promise<void> =>
      withFile(path, again => readAll(again, rawBytes(into), start + 4 * offset, path))
    for await (const [, page] of pagesOf({ length, read })) hash.update(rawBytes(page))
    position += 4 * length
    return { length, read }
  }
  const parameters = await (expected.isPaged ? leaveInFile() : readVector(tensors))
  const optimizer: Record<string, StateVector> = {}
  for (const [name, { tensors }] of Object.entries(state)) {
    optimizer[name] = { tensors, values: await readVector(tensors) }
  }
  if (hash.hex() !== sha256) {
    throw invalidCheckpoint(path, `its content has been altered: expected the SHA-256 of its metadata, ${sha256}`)
  }
  return { ...rest, tensors, parameters, optimizer }
}

/** Names the tensors of each state vector of the optimizer. */
type StateTensors = Readonly<Record<string, { tensors: readonly StoredTensor[] }>>

const stateName = (vector: string, tensor: string): string => `optimizer.${vector}.${tensor}`

/** Returns the tensors of a file: the model's own, then those of each state vector. */
function storedTensors(tensors: readonly StoredTensor[], state: StateTensors): StoredTensor[] {
  const ofState = Object.entries(state).flatMap(([vector, { tensors }]) =>
    tensors.map(({ name, shape }) => ({ name: stateName(vector, name), shape })),
  )
  return [...tensors.map(({ name, shape }) => ({ name, shape })), ...ofState]
}

/**
 * Reverses `storedTensors`. A state vector has the shapes of the model's tensors, in their order, but may lack some.
 */
function ownTensors(
  stored: readonly PlacedTensor[],
  vectors: readonly string[],
  path: string,
): { tensors: readonly StoredTensor[]; state: StateTensors } {
  const strange = stored.find(({ dtype }) => dtype !== 'F32')
  if (strange)
    throw invalidCheckpoint(path, `expected tensor ${strange.name} to have dtype F32, found ${strange.dtype}`)
  const names = new Set(stored.map(({ name }) => name))
  const tensors = stored
    .filter(({ name }) => !vectors.some(vector => name.startsWith(stateName(vector, ''))))
    .map(({ name, shape }) => ({ name, shape }))
  const state = Object.fromEntries(
    vectors.map(vector => [vector, { tensors: tensors.filter(({ name }) => names.has(stateName(vector, name))) }]),
  )
  const difference = firstDifference(storedTensors(tensors, state), stored)
  if (difference) throw invalidCheckpoint(path, `its optimizer state does not match its parameters: ${difference}`)
  return { tensors, state }
}

function requireExpected(
  found: { runId: string; tensors: readonly StoredTensor[] },
  expected: ExpectedCheckpoint,
  path: string,
): void {
  if (expected.runId !== undefined && expected.runId !== found.runId) {
    throw new MurmurError({
      code: 'RUN_MISMATCH',
      message: `The checkpoint ${path} belongs to run ${found.runId}: expected ${expected.runId}`,
      details: { path, found: found.runId, expected: expected.runId },
    })
  }
  const difference = expected.tensors && firstDifference(expected.tensors, found.tensors)
  if (difference) throw invalidCheckpoint(path, `it belongs to another model: ${difference}`)
}

function firstDifference(expected: readonly StoredTensor[], found: readonly StoredTensor[]): string | undefined {
  const describe = (tensor: StoredTensor | undefined) => (tensor ? `${tensor.name} [${tensor.shape}]` : 'nothing')
  for (let i = 0; i < Math.max(expected.length, found.length); i++) {
    const [wanted, got] = [describe(expected[i]), describe(found[i])]
    if (wanted !== got) return `expected ${wanted}, found ${got}`
  }
  return undefined
}

function readMetadata({ metadata }: SafetensorsHeader, path: string) {
  if (migrateCheckpointTag(checkTag('checkpoint', path, metadata.checkpoint ?? '')) !== KIND) {
    const found = metadata.checkpoint ?? metadata.format ?? 'none'
    throw invalidCheckpoint(path, `expected a ${KIND}, found ${found}; to start from other weights, use --weights`)
  }
  try {
    return metadataSchema.parse(metadata)
  } catch {
    throw invalidCheckpoint(path, 'its metadata is incomplete or altered')
  }
}

/** Returns the header's JSON as it was when the hash was computed. */
function withoutHash(json: Uint8Array, sha256: string): Buffer {
  const bytes = Buffer.from(json)
  const key = '"sha256":"'
  const at = bytes.indexOf(key + sha256)
  if (at >= 0) bytes.write(NO_HASH, at + key.length)
  return bytes
}

export async function writeAll(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let written = 0; written < bytes.length; ) {
    written += (await file.write(bytes, written, bytes.length - written, position + written)).bytesWritten
  }
}

async function readHashed(file: FileHandle, bytes: Uint8Array, position: number, hash: CheckpointHash, path: string) {
  for (let start = 0; start < bytes.length; start += CHUNK) {
    const chunk = bytes.subarray(start, start + CHUNK)
    await readAll(file, chunk, position + start, path)
    hash.update(chunk)
  }
}
