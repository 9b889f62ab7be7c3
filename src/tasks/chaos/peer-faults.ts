import { subscribe } from 'node:diagnostics_channel'
import fs, { type FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import type { Socket } from 'node:net'
import { isMainThread } from 'node:worker_threads'

// Runs inside each process of `murmur chaos`, before murmur does: it causes the faults that neither a signal nor a proxy can, and
// reports what the process uses. murmur itself knows nothing of it.

/** A fault that the command tells a process of its swarm to cause in itself. */
export type InnerFault = { diskFull: boolean } | { clockOffset: number } | { dieInCheckpoint: true }

/** A message from a process of the swarm to the command. */
export type Notice =
  | { type: 'dials'; from: number }
  | { type: 'usage'; processorMs: number; resident: number; heap: number; handles: number; connections: number }

const USAGE_EVERY_MS = 500

if (isMainThread && process.send) {
  const notify = (notice: Notice) => process.send?.(notice, undefined, undefined, () => {}) // the command may be gone
  const storage = await replaceStorage()
  process.on('message', (fault: InnerFault) => {
    if ('diskFull' in fault) storage.full = fault.diskFull
    else if ('clockOffset' in fault) setClock(fault.clockOffset)
    else storage.deadly = true
  })
  process.channel?.unref()
  subscribe('net.client.socket', message => {
    const { socket } = message as { socket: Socket }
    socket.once('connect', () => notify({ type: 'dials', from: socket.localPort! }))
  })
  setInterval(() => notify(usage()), USAGE_EVERY_MS).unref()
}

function usage(): Notice {
  const { user, system } = process.cpuUsage()
  const resources = process.getActiveResourcesInfo()
  const { rss, heapUsed, external } = process.memoryUsage()
  return {
    type: 'usage',
    processorMs: (user + system) / 1000,
    resident: rss,
    heap: heapUsed + external,
    handles: resources.length,
    connections: resources.filter(name => name === 'TCPSocketWrap').length,
  }
}

const now = Date.now

function setClock(offset: number): void {
  Date.now = () => now() + offset
}

/**
 * Patches the file system for faults. Files opened from now on fail to be written while `full` is set. With `deadly`,
 * the process dies once a checkpoint is half written.
 */
async function replaceStorage(): Promise<{ full: boolean; deadly: boolean }> {
  const state = { full: false, deadly: false }
  const { open } = fs
  const refuse = async () => {
    throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC', syscall: 'write' })
  }
  const replace = (file: FileHandle, path: string) => {
    for (const name of ['write', 'writeFile', 'appendFile'] as const) {
      const real = file[name].bind(file) as (...given: unknown[]) => Promise<unknown>
      const write = async (...given: unknown[]) => {
        if (state.full) return await refuse()
        const written = await real(...given)
        if (state.deadly && /checkpoint-\d+\.safetensors\.tmp$/.test(path)) process.kill(process.pid, 'SIGKILL')
        return written
      }
      Object.assign(file, { [name]: write })
    }
    return file
  }
  fs.open = async (path, ...rest) => replace(await open(path, ...rest), String(path))
  syncBuiltinESMExports()
  return state
}
