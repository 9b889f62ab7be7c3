import { MurmurError } from '../../../core/errors.ts'
import type { CorpusDocument } from './corpus-document.ts'
import { DocumentFiles } from './document-files.ts'

interface CorpusInit {
  /** The most files that are open at a time; the least recently used one is closed first. @default 64 */
  openFiles?: number
}

/**
 * The concatenation of documents. Reads go to the files by position, so a corpus may be larger than memory; the
 * operating system's page cache keeps the parts that are read often.
 */
export class Corpus {
  readonly documents: readonly CorpusDocument[]
  readonly bytes: number
  /** First byte of each document in the concatenation. */
  readonly #starts: Float64Array
  readonly #files: DocumentFiles

  constructor(documents: readonly CorpusDocument[], { openFiles = 64 }: CorpusInit = {}) {
    this.documents = documents
    this.#files = new DocumentFiles(documents, openFiles)
    this.#starts = startsOf(documents.map(document => document.bytes))
    this.bytes = documents.reduce((sum, document) => sum + document.bytes, 0)
  }

  /**
   * Fills `into` with the bytes from `position` on.
   * @throws MurmurError `CORPUS_MISSING` when a file is missing or was truncated
   */
  read(position: number, into: Uint8Array): void {
    let filled = 0
    for (let i = indexAt(this.#starts, position); filled < into.length; i++) {
      const document = this.documents[i]
      if (!document) throw new RangeError(`Expected a read within the corpus's ${this.bytes} bytes`)
      const offset = position + filled - this.#starts[i]!
      const length = Math.min(into.length - filled, document.bytes - offset)
      this.#readDocument(i, document, offset, into.subarray(filled, filled + length))
      filled += length
    }
  }

  close(): void {
    this.#files.close()
  }

  #readDocument(index: number, document: CorpusDocument, offset: number, into: Uint8Array): void {
    let filled = 0
    try {
      filled = this.#files.read(index, offset, into)
    } catch (cause) {
      throw new MurmurError({
        code: 'CORPUS_MISSING',
        message: `Could not read the corpus file ${document.path}: ${(cause as Error).message}`,
        details: { path: document.path },
        cause,
      })
    }
    if (filled === into.length) return
    throw new MurmurError({
      code: 'CORPUS_MISSING',
      message: `The corpus file ${document.path} was truncated during training: expected ${document.bytes} bytes`,
      details: { path: document.path, expected: document.bytes },
    })
  }
}

/** The start of each piece in the concatenation of pieces. */
export function startsOf(sizes: readonly number[]): Float64Array {
  const starts = new Float64Array(sizes.length)
  for (let i = 1; i < sizes.length; i++) starts[i] = starts[i - 1]! + sizes[i - 1]!
  return starts
}

/** Index of the last piece that begins at or before `position`. */
export function indexAt(starts: Float64Array, position: number): number {
  let low = 0
  let high = starts.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (starts[middle]! <= position) low = middle
    else high = middle - 1
  }
  return low
}
