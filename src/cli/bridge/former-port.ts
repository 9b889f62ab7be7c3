import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { runPaths } from '../../peer/checkpoint/run-directory.ts'

/**
 * Listen addresses with the port that this directory's peer had before, in place of "any port", if it is free. A founder that is
 * restarted knows no other peer, so they have to find it where its invitation says.
 */
export async function withFormerPort(listen: readonly string[], directory: string): Promise<string[]> {
  const invitations = await readFile(runPaths(directory).invitations, 'utf8').catch(() => '')
  const direct = [...invitations.matchAll(/^\/ip4\/[\d.]+\/tcp\/(\d{1,5})\/p2p\/\w+(?![\w/])/gm)]
  const port = Number(direct.at(-1)?.[1] ?? 0)
  const reused = port > 0 && port < 2 ** 16 && (await isFree(port)) ? port : 0
  return listen.map(address => address.replace(/\/tcp\/0$/, `/tcp/${reused}`))
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen(port, '127.0.0.1')
  try {
    await once(server, 'listening')
    await server[Symbol.asyncDispose]()
    return true
  } catch {
    return false
  }
}
