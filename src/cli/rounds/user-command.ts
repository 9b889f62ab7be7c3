import { spawn } from 'node:child_process'
import { once } from 'node:events'

export interface StartedCommand {
  /** With its exit code, or null if a signal ended it. */
  ended: Promise<number | null>
  stop(signal: 'SIGTERM' | 'SIGKILL'): void
}

/** Runs a command line that this machine's user wrote. What comes from other peers reaches it only in variables, never in its text. */
export function startCommand(line: string, variables: NodeJS.ProcessEnv): StartedCommand {
  const hasGroup = process.platform !== 'win32'
  // Its output is no result of murmur, so it stays out of `--json`.
  const child = spawn(line, {
    shell: true,
    env: { ...process.env, ...variables },
    stdio: ['ignore', 2, 2],
    detached: hasGroup,
  })
  return {
    ended: once(child, 'exit').then(([code]) => code as number | null),
    stop(signal) {
      try {
        if (hasGroup) process.kill(-child.pid!, signal)
        else child.kill(signal)
      } catch {
        // it has just ended
      }
    },
  }
}
