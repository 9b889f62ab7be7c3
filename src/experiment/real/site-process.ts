import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { messageOf } from '../../core/errors.ts'
import type { Program } from '../specification/experiment.ts'

/** Milliseconds between SIGTERM and SIGKILL. */
const GRACE_MS = 15_000
/** How many characters of a site's error output are retained for the message. */
const TAIL = 400

/**
 * Runs the command of one site, with its output in `log`. When the signal fires, stops it and all that it has started.
 * @param killed ends it at once, as a crash would
 * @returns why it failed, if it did
 */
export async function runSite(
  { command, folder }: Program,
  { env, log, killed }: { env: NodeJS.ProcessEnv; log: string; killed: AbortSignal },
  signal: AbortSignal,
): Promise<string | undefined> {
  const child = spawn(command, { shell: true, cwd: folder, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const file = createWriteStream(log, { flags: 'a' }).on('error', () => {}) // the peer reports a full disk
  let tail = ''
  child.stdout.on('data', chunk => file.write(chunk))
  child.stderr.on('data', chunk => {
    file.write(chunk)
    tail = (tail + chunk).slice(-TAIL)
  })
  const send = (name: NodeJS.Signals): void => {
    try {
      if (child.pid) process.kill(-child.pid, name)
    } catch {
      // The group has ended.
    }
  }
  const kill = (): void => {
    send('SIGKILL')
    child.stdout.destroy()
    child.stderr.destroy()
  }
  let timer: NodeJS.Timeout | undefined
  const stop = (): void => {
    if (timer) return
    send('SIGTERM')
    timer = setTimeout(kill, GRACE_MS)
  }
  signal.addEventListener('abort', stop)
  killed.addEventListener('abort', kill)
  child.once('exit', stop)
  process.setMaxListeners(process.getMaxListeners() + 1).once('exit', kill)
  try {
    const [code, cause] = await once(child, 'close')
    const line = tail
      .trim()
      .split(/[\r\n]/)
      .at(-1)!
      .replaceAll(/\p{Cc}/gu, ' ')
    return code === 0 ? undefined : `ended with ${cause ?? `exit code ${code}`}${line && `: ${line}`}`
  } catch (error) {
    return `could not start: ${messageOf(error)}`
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
    killed.removeEventListener('abort', kill)
    process.off('exit', kill).setMaxListeners(process.getMaxListeners() - 1)
    file.end()
  }
}
