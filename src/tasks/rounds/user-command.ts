import { spawn } from 'node:child_process'
import { once } from 'node:events'

export interface StartedCommand {
  /** Resolves with the command's exit code, or null if a signal ended it. */
  ended: Promise<number | null>
  stop(signal: 'SIGTERM' | 'SIGKILL'): void
}

/** Runs a command line that this machine's user wrote. What comes from other peers reaches it only in variables, never in its text. */
export function startCommand(line: string, variables: NodeJS.ProcessEnv): StartedCommand {
  const hasGroup = process.platform !== 'win32'
  // The command's output is no result of murmur, so it goes to stderr and stays out of `--json`.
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
        // The process has just ended, so there is nothing to stop.
      }
    },
  }
}
