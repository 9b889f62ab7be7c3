import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/**
 * Starts fork_server.py, which lives as long as this process.
 * @param folder where its socket and launcher are put
 * @returns the path of a program that tests can run in place of `python`
 */
export async function forkingPython(python: string, folder: string): Promise<string> {
  const [socket, launcher] = [join(folder, 'socket'), join(folder, 'python')]
  const server = spawn(python, ['-X', 'utf8', join(import.meta.dirname, 'fork_server.py'), socket], {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: { ...process.env, OMP_NUM_THREADS: '1' },
  })
  await once(server.stdout, 'readable')
  const words = [python, '-IS', join(import.meta.dirname, 'fork_client.py'), socket]
  const command = words.map(word => `'${word.replaceAll("'", `'\\''`)}'`).join(' ')
  await writeFile(launcher, `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
  return launcher
}
