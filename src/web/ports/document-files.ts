import type { CorpusDocument } from '../../compute/data/documents/corpus-document.ts'

/** The synchronous file reader of workers, whose types TypeScript cannot load beside those of a page. */
declare const FileReaderSync: new () => { readAsArrayBuffer(blob: Blob): ArrayBuffer }

/** Bytes of documents that are kept in memory: a browser takes as long to read a few bytes as to read a whole chapter. */
const MOST_CACHED = 32 * 2 ** 20

/** Reads the files that a page handed over. */
export class DocumentFiles {
  readonly #documents: readonly CorpusDocument[]
  readonly #reader = new FileReaderSync()
  readonly #cached = new Map<number, Uint8Array>()
  #room = MOST_CACHED

  constructor(documents: readonly CorpusDocument[], _openFiles: number) {
    this.#documents = documents
  }

  read(index: number, offset: number, into: Uint8Array): number {
    const file = this.#documents[index]!.file!
    const end = offset + into.length
    const bytes = this.#whole(index, file)?.subarray(offset, end) ?? this.#bytesOf(file.slice(offset, end))
    into.set(bytes)
    return bytes.length
  }

  close(): void {
    this.#cached.clear()
  }

  /** Returns a whole file from memory, or undefined if there is no room for it. */
  #whole(index: number, file: File): Uint8Array | undefined {
    const kept = this.#cached.get(index)
    if (kept || file.size > this.#room) return kept
    const bytes = this.#bytesOf(file)
    this.#room -= bytes.length
    this.#cached.set(index, bytes)
    return bytes
  }

  #bytesOf(blob: Blob): Uint8Array {
    return new Uint8Array(this.#reader.readAsArrayBuffer(blob))
  }
}
