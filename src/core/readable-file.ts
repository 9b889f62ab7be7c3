/** A file that can be read at any position: Node's `FileHandle`, or a browser's file. */
export interface ReadableFile {
  stat(): Promise<{ size: number }>
  /** Fills some bytes of `into` from a position of the file. @returns how many were read, 0 at its end */
  read(into: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>
}
