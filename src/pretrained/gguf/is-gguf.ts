import { open } from 'node:fs/promises'
import { MAGIC } from './gguf-header.ts'
import { isView } from './gguf-view.ts'

/** Whether a file is GGUF, by its name or else its first bytes: some programs store such files under other names. */
export async function isGguf(path: string): Promise<boolean> {
  if (path.endsWith('.gguf') || isView(path)) return true
  const file = await open(path, 'r').catch(() => undefined) // opening it as something else reports why
  try {
    // What cannot be read, such as a folder, is no GGUF file.
    const { buffer, bytesRead } = (await file?.read(Buffer.alloc(MAGIC.length)).catch(() => undefined)) ?? {}
    return buffer?.toString('latin1', 0, bytesRead) === MAGIC
  } finally {
    await file?.close()
  }
}
