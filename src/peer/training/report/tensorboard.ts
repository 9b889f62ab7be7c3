import { randomUUID } from 'node:crypto'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import protobuf from 'protobufjs/minimal.js'
import type { Recorded } from '../../../core/events/telemetry.ts'
import { failedTo, makeDirectory, storageError } from '../../../core/files/storage.ts'
import type { RecordSink } from '../../../run/records/recorder.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { predictsTokens } from '../../../run/specification/sites.ts'

/** The bytes that may wait for a slow disk. Further points are dropped. */
const MOST_QUEUED = 4 * 2 ** 20

/** Field numbers with wire types, from TensorFlow's event.proto and summary.proto. */
const KEY = { wallTime: 0x09, step: 0x10, fileVersion: 0x1a, summary: 0x2a, value: 0x0a, tag: 0x0a, simpleValue: 0x15 }

type Scalars = readonly (readonly [tag: string, value: number | undefined])[]

/** A TensorBoard event file. */
export interface EventFile extends AsyncDisposable {
  /** Appends the finite values among `scalars`. @param time in milliseconds since 1970 */
  add(time: number, step: number, scalars: Scalars): void
}

/**
 * Opens a TensorBoard event file, and returns a sink that writes a peer's curves to it as they come.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function openTensorBoard(
  folder: string,
  specification: RunSpecification,
  onError: (error: unknown) => void,
): Promise<RecordSink & AsyncDisposable> {
  const file = await openEventFile(folder, onError)
  let step = 0
  return {
    write(event) {
      if (event.type === 'step' || event.type === 'evaluation') step = event.step
      file.add(event.time, step, scalarsOf(event, predictsTokens(specification)))
    },
    [Symbol.asyncDispose]: file[Symbol.asyncDispose],
  }
}

/** Creates a new event file in a folder. @throws MurmurError `STORAGE_FAILED` */
export async function openEventFile(folder: string, onError: (error: unknown) => void): Promise<EventFile> {
  const path = join(folder, `events.out.tfevents.${Math.floor(Date.now() / 1000)}.murmur.${randomUUID().slice(0, 8)}`)
  const file = await makeDirectory(folder)
    .then(() => open(path, 'wx'))
    .catch(failedTo('write', path))
  const stream = file.createWriteStream().on('error', error => onError(storageError('write', path, error)))
  const begin = (time: number): protobuf.Writer =>
    protobuf.Writer.create()
      .uint32(KEY.wallTime)
      .double(time / 1000)
  stream.write(framed(begin(Date.now()).uint32(KEY.fileVersion).string('brain.Event:2').finish()))
  return {
    add(time, step, all) {
      const scalars = all.filter(([, value]) => Number.isFinite(value))
      if (scalars.length === 0 || !stream.writable || stream.writableLength > MOST_QUEUED) return
      const writer = begin(time).uint32(KEY.step).int64(step).uint32(KEY.summary).fork()
      for (const [tag, value] of scalars)
        writer.uint32(KEY.value).fork().uint32(KEY.tag).string(tag).uint32(KEY.simpleValue).float(value!).ldelim()
      stream.write(framed(writer.ldelim().finish()))
    },
    [Symbol.asyncDispose]: () => new Promise(resolve => stream.end(() => resolve())),
  }
}

function scalarsOf(event: Recorded, ofTokens: boolean): Scalars {
  switch (event.type) {
    case 'step':
      return [
        ['train/loss', event.loss],
        ['train/learning_rate', event.learningRate],
        ['train/gradient_norm', event.gradientNorm],
        ['privacy/epsilon', event.privacy?.spent],
      ]
    case 'evaluation':
      return Object.entries({ ...event.metrics, loss: event.loss }).map(([name, value]) => [
        `validation/${ofTokens && name === 'accuracy' ? 'token_accuracy' : name}`,
        value,
      ])
    case 'exchange':
      return event.outcome === 'ok' ? [['swarm/distance', event.distance]] : []
    case 'membership':
      return [['swarm/peers', event.live]]
    default:
      return []
  }
}

/** Frames data as a TFRecord: the length and the data, each followed by its checksum. */
function framed(data: Uint8Array): Buffer {
  const record = Buffer.alloc(16 + data.length)
  record.writeUInt32LE(data.length)
  record.writeUInt32LE(maskedCrc(record.subarray(0, 8)), 8)
  record.set(data, 12)
  record.writeUInt32LE(maskedCrc(data), 12 + data.length)
  return record
}

/** Returns the masked CRC-32C that TFRecords use. Its polynomial is not zlib's. */
function maskedCrc(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  }
  return (((~crc >>> 15) | (~crc << 17)) + 0xa282ead8) >>> 0
}
