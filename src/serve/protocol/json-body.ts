import type { IncomingMessage } from 'node:http'
import { notJson, Refusal } from './refusal.ts'

const MAX_BYTES = 4 << 20

/**
 * The most bytes of an oversized body that are read and dropped. Clients hear of a refusal only when they have sent
 * everything.
 */
const DROPPED_BYTES = 64 << 20

/**
 * Reads and parses the body of a request, whether or not it says its length.
 * @throws Refusal if it is too large or no JSON
 */
export async function jsonBody(request: IncomingMessage): Promise<{ body: unknown; json: string }> {
  if (Number(request.headers['content-length']) > DROPPED_BYTES) throw tooLarge()
  try {
    const json = await textOf(request)
    return { body: JSON.parse(json), json }
  } catch (error) {
    throw error instanceof Refusal ? error : notJson()
  }
}

async function textOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  // A destroyed request could not be told why.
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length
    if (bytes > DROPPED_BYTES) break
    if (bytes <= MAX_BYTES) chunks.push(chunk)
  }
  if (bytes > MAX_BYTES) throw tooLarge()
  return Buffer.concat(chunks).toString()
}

function tooLarge(): Refusal {
  return new Refusal({ status: 413, code: 'too_large', message: `Expected a body of at most ${MAX_BYTES >> 20} MiB` })
}
