/** A file that can be read at any position: Node's `FileHandle`, or a browser's file. */
export interface ReadableFile {
  stat(): Promise<{ size: number }>
  /** Fills some bytes of `into` from a position of the file. @returns how many were read, 0 at its end */
  read(into: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>
}

/** Bytes in memory, or a range of a file. */
export type Segment = Uint8Array | { file: Pick<ReadableFile, 'read'>; begin: number; length: number }

/** Reads segments as if they were one file. A read stops at the end of a segment. */
export function joinedFile(segments: readonly Segment[]): ReadableFile {
  let size = 0
  const ends = segments.map(({ length }) => (size += length))
  return {
    stat: async () => ({ size }),
    async read(into, offset, length, position) {
      const index = ends.findIndex(end => end > position)
      const segment = segments[index]
      if (!segment) return { bytesRead: 0 }
      const from = position - (ends[index - 1] ?? 0)
      const bytesRead = Math.min(length, segment.length - from)
      if ('file' in segment) return await segment.file.read(into, offset, bytesRead, segment.begin + from)
      into.set(segment.subarray(from, from + bytesRead), offset)
      return { bytesRead }
    },
  }
}
