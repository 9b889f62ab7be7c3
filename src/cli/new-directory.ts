import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { MurmurError } from '../core/errors.ts'
import { makeRunFolder } from '../core/run-folder.ts'

/**
 * Creates a private directory for the records of a command.
 * @throws MurmurError `USAGE` if it is there already, `STORAGE_FAILED`
 */
export async function newDirectory(path: string): Promise<string> {
  try {
    await mkdir(join(path, '..'), { recursive: true })
    await mkdir(path)
    await makeRunFolder(path)
    return path
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    throw code === 'EEXIST'
      ? taken(path)
      : new MurmurError({ code: 'STORAGE_FAILED', message: `Could not create ${path}: ${message}`, cause })
  }
}

/**
 * Refuses a path that exists. Use it for a directory that will be written as a whole later.
 * @throws MurmurError `USAGE`
 */
export function requireNew(path: string): void {
  if (existsSync(path)) throw taken(path)
}

const taken = (path: string) =>
  new MurmurError({ code: 'USAGE', message: `${path} already exists; choose a new directory` })
