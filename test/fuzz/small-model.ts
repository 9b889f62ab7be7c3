import { createHash } from 'node:crypto'
import type { Received } from '../../src/core/files/partial-file.ts'
import { withDeadline } from '../../src/core/time/deadline.ts'
import type { PeerId } from '../../src/network/transport.ts'
import { fetchModel } from '../../src/peer/transfer/models/fetch-model.ts'
import type { ServedFile } from '../../src/peer/transfer/models/serve-models.ts'
import type { SourcesComponents } from '../../src/peer/transfer/sources.ts'

const content = Uint8Array.from({ length: 1000 }, (_, i) => i % 251)
const hashOf = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')
const model = { file: 'small.gguf', sha256: hashOf(content), bytes: content.length }

/** A model's file without a disk. */
export const smallModel: ServedFile = {
  bytes: content.length,
  async *read(begin, end) {
    yield content.subarray(begin, end)
  },
}

class InMemory implements Received {
  #bytes = Buffer.alloc(0)

  get length(): number {
    return this.#bytes.length
  }

  async append(chunk: Uint8Array): Promise<void> {
    this.#bytes = Buffer.concat([this.#bytes, chunk])
  }

  async clear(): Promise<void> {
    this.#bytes = Buffer.alloc(0)
  }

  async hash(): Promise<string> {
    return hashOf(this.#bytes)
  }
}

/** Milliseconds for which a joiner waits for a peer that says that it is busy. */
const PATIENCE = 5000

/** Fetches it from one peer. @throws Error if what it has then is another file */
export async function fetchSmallModel(
  { transport, clock }: Omit<SourcesComponents, 'candidates'>,
  peer: PeerId,
  signal: AbortSignal,
): Promise<void> {
  const into = new InMemory()
  const components = { transport, clock, candidates: () => [peer] }
  await withDeadline(clock, PATIENCE, `fetching a model from ${peer}`, signal, inner =>
    fetchModel(components, { model, into, onProgress: () => {} }, inner),
  )
  if (hashOf(content) !== (await into.hash())) throw new Error('The joiner believed another model')
}
