import type { IncomingMessage } from 'node:http'
import { notJson, Refusal } from './refusal.ts'

const MAX_BYTES = 4 << 20

/** Clients hear of a refusal when they have sent everything, so this much of a body that is too large is read and dropped. */
const DROPPED_BYTES = 64 << 20

/** The body of a request, whether or not it says its length. @throws Refusal if it is too large or no JSON */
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
