import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

const stopped = new AbortController()
process.once('exit', () => stopped.abort())

/** @returns its last line */
export async function murmur(args: readonly string[], onInvitation?: (invitation: string) => void): Promise<unknown> {
  const command = [join(import.meta.dirname, '../../bin/murmur.js'), ...args, '--json', '--quiet']
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'], signal: stopped.signal })
  let last: { invitations?: string[] } = {}
  createInterface(child.stdout).on('line', text => {
    last = JSON.parse(text)
    if (last.invitations?.[0]) onInvitation?.(last.invitations[0])
  })
  const [code] = await once(child, 'close')
  if (code !== 0) throw new Error(`murmur ${args[0]} exited with ${code}: ${JSON.stringify(last)}`)
  return last
}

/** Trains on loopback, with one thread a site. @param sites each one's own flags */
export async function trainTogether(run: readonly string[], sites: readonly string[][]): Promise<void> {
  const local = ['--wait-for', `${sites.length}`, '--threads', '1', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
  // The data sets are public, and their phone numbers are part of the task.
  local.push('--no-redact')
  const invitation = Promise.withResolvers<string>()
  await Promise.all([
    murmur(['start', ...run, ...sites[0]!, ...local], invitation.resolve),
    ...sites.slice(1).map(async site => await murmur(['join', await invitation.promise, ...site, ...local])),
  ])
}
