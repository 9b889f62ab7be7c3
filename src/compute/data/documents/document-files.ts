import { closeSync, openSync, readSync } from 'node:fs'
import type { CorpusDocument } from './corpus-document.ts'

/** Reads the files of documents by position, and keeps some of them open. */
export class DocumentFiles {
  readonly #documents: readonly CorpusDocument[]
  readonly #openFiles: number
  /** Document index -> file descriptor, least recently used first. */
  readonly #descriptors = new Map<number, number>()

  /** @param openFiles the most files that are open at a time; the least recently used one is closed first */
  constructor(documents: readonly CorpusDocument[], openFiles: number) {
    this.#documents = documents
    this.#openFiles = openFiles
  }

  /** Reads from a document at an offset. @returns the number of bytes read, which is fewer at the end of the file */
  read(index: number, offset: number, into: Uint8Array): number {
    const descriptor = this.#descriptor(index)
    let filled = 0
    while (filled < into.length) {
      const count = readSync(descriptor, into, filled, into.length - filled, offset + filled)
      if (count === 0) break
      filled += count
    }
    return filled
  }

  close(): void {
    for (const descriptor of this.#descriptors.values()) closeSync(descriptor)
    this.#descriptors.clear()
  }

  #descriptor(index: number): number {
    const held = this.#descriptors.get(index)
    this.#descriptors.delete(index)
    const descriptor = held ?? openSync(this.#documents[index]!.path, 'r')
    this.#descriptors.set(index, descriptor)
    if (this.#descriptors.size > this.#openFiles) {
      const [oldest, oldestDescriptor] = this.#descriptors.entries().next().value!
      this.#descriptors.delete(oldest)
      closeSync(oldestDescriptor)
    }
    return descriptor
  }
}
