import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { addressesOfInvitations } from '../../run/migrations/addresses.ts'

// Other sites look for a restarted site at its old address, so "any port" (port 0) means the last one used. This file
// stores the last addresses, and is only a hint.

const fileOf = ({ root }: RunPaths): string => join(root, 'addresses.txt')

/** Returns the listen addresses with each port 0 replaced by the directory's former port, if that is free. */
export async function withFormerPorts(listen: readonly string[], paths: RunPaths): Promise<string[]> {
  // If nothing can be read, any port will do.
  const text = await readFile(fileOf(paths), 'utf8')
    .catch(() => addressesOfInvitations(paths))
    .catch(() => '')
  const former = [...text.matchAll(/^\/(ip[46])\/[^/]+\/tcp\/(\d{4,5})\/p2p\/\w+(?![\w/])/gm)]
  const addresses: string[] = []
  for (const address of listen) {
    const [, family, host] = /^\/(ip[46])\/([^/]+)\/tcp\/0$/.exec(address) ?? []
    const port = Number(former.findLast(match => match[1] === family)?.[2] ?? 0)
    const isAsked = [...listen, ...addresses].some(each => each.endsWith(`/tcp/${port}`))
    addresses.push(port > 0 && !isAsked && (await isFree(host!, port)) ? address.replace(/0$/, `${port}`) : address)
  }
  return addresses
}

/** Stores the peer's addresses, so that its next start can listen on the same ports. Never rejects. */
export async function storePorts(paths: RunPaths, addresses: readonly string[]): Promise<void> {
  await writeFile(
    fileOf(paths),
    addresses.map(address => `${address}\n`),
  ).catch(() => {}) // the next start takes any port
}

async function isFree(host: string, port: number): Promise<boolean> {
  try {
    const server = createServer(socket => socket.destroy()).listen(port, host)
    await once(server, 'listening')
    await server[Symbol.asyncDispose]()
    return true
  } catch {
    return false
  }
}
