import type { Backend } from '../api/page-protocol.ts'

/**
 * Asks the server how many bytes of code training takes. That depends on the backend, and on the compression that
 * this browser gets. @returns undefined if the server does not say
 */
export async function fetchCodeBytes(backend: Backend): Promise<number | undefined> {
  try {
    const response = await fetch(`/code.json?backend=${backend}`)
    return ((await response.json()) as { bytes?: number }).bytes
  } catch {
    return undefined // The page's other requests report a server that is gone.
  }
}
