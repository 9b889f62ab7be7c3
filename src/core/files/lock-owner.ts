import { readFile, readlink } from 'node:fs/promises'
import { hostname } from 'node:os'
import { parseJson } from '../parse-json.ts'
import { isErrno } from './storage.ts'

/** The process that a lock file names. */
export interface LockOwner {
  pid: number
  /** The boot id and the process's start time on Linux, because process ids are reused; empty elsewhere. */
  began: string
  host: string
  /** The PID namespace in which the process id is valid. */
  namespace: string
}

/**
 * Whether a lock's owner still runs. `unsure`: some process has its id. `elsewhere`: it is on another host, in another
 * container, or from before a reboot.
 */
export type OwnerState = 'running' | 'ended' | 'unsure' | 'elsewhere'

export async function thisProcess(): Promise<LockOwner> {
  return { pid: process.pid, began: await processBegan(process.pid), host: hostname(), namespace: await pidNamespace() }
}

/** Parses the content of a lock file; undefined if it names no process. */
export function parseOwner(text: string): LockOwner | undefined {
  const owner = parseJson(text) as LockOwner | null | undefined
  return owner && Number.isSafeInteger(owner.pid) && owner.pid > 0 && typeof owner.host === 'string' ? owner : undefined
}

/** What this system knows about the owner of a lock with this content. */
export async function ownerState(text: string): Promise<OwnerState> {
  const owner = parseOwner(text)
  if (!owner) return text === '' ? 'unsure' : 'ended' // an empty one may just have been created
  if (await placeOf(owner)) return 'elsewhere'
  try {
    process.kill(owner.pid, 0)
  } catch (error) {
    // EPERM: the process exists and belongs to another user.
    if (isErrno(error, 'ESRCH')) return 'ended'
  }
  const began = await processBegan(owner.pid)
  if (began === '') return 'unsure'
  return began === owner.began ? 'running' : 'ended'
}

/** Describes the owner of a lock with this content, such as "process 7 on node2". */
export async function describeOwner(text: string): Promise<string> {
  const owner = parseOwner(text)
  return owner ? `process ${owner.pid}${await placeOf(owner)}` : 'another process'
}

/** Says where the owner runs, as the end of a phrase; empty if its process id is valid here. */
async function placeOf({ host, namespace }: LockOwner): Promise<string> {
  if (host !== hostname()) return ` on ${host}`
  return namespace === (await pidNamespace()) ? '' : ' in another container'
}

const bootId = async (): Promise<string> => (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim()

async function pidNamespace(): Promise<string> {
  try {
    return `${await bootId()}/${await readlink('/proc/self/ns/pid')}`
  } catch {
    return process.platform
  }
}

async function processBegan(pid: number): Promise<string> {
  if (process.platform !== 'linux') return ''
  try {
    const status = await readFile(`/proc/${pid}/stat`, 'utf8')
    // Fields 3 and 22 of proc(5). The name in field 2 may contain spaces and parentheses.
    const fields = status.slice(status.lastIndexOf(')') + 2).split(' ')
    return fields[0] === 'Z' ? 'zombie' : `${await bootId()}/${fields[19]}`
  } catch {
    return ''
  }
}
