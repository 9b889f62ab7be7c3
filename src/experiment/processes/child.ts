import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { messageOf } from '../../core/errors.ts'
import { hideArguments } from '../../core/machine/hidden-arguments.ts'
import { parseJson } from '../../core/parse-json.ts'

export const MURMUR = fileURLToPath(new URL('../../../bin/murmur.js', import.meta.url))

export interface ChildEnd {
  /** The exit code, or null if a signal ended the process. */
  code: number | null
  signal: NodeJS.Signals | null
  /** Last line of stderr. */
  lastLine: string
}

/** A murmur command in its own process, which reports by JSON lines on stdout. */
export interface Child {
  readonly pid: number | undefined
  readonly ended: Promise<ChildEnd>
  kill(signal: NodeJS.Signals): void
  /**
   * Asks the process by a message to stop as the signal would. On Windows a real signal ends a process before it can
   * write a checkpoint.
   */
  interrupt(signal: 'SIGINT' | 'SIGTERM'): void
  /** Sends a message to the `companion` module, if there is one. The message is lost if the process has ended. */
  send(message: object): void
}

/** A module that runs in the process before murmur does. */
interface Companion {
  url: URL
  /** Called with every message that the module sends. */
  onMessage?(message: unknown): void
}

interface SpawnInit {
  companion?: Companion | undefined
  /** Switches on an area of the debug log, such as `murmur:connection`, and gets its lines. */
  debug?: { area: string; onLine(line: string): void }
  /** A command that is put in front of Node's, and replaces itself with that process. */
  launcher?: readonly string[]
}

/**
 * Starts a murmur command with --json in a child process.
 * @param onLine called with every JSON object that the process prints
 */
export function spawnMurmur(
  args: readonly string[],
  onLine: (line: unknown) => void,
  { companion, debug, launcher = [] }: SpawnInit = {},
): Child {
  const loading = companion ? ['--import', companion.url.href] : []
  const { shown, variables } = hideArguments([...args, '--json'])
  const [program, ...rest] = [...launcher, process.execPath, ...loading, MURMUR, ...shown]
  const child = spawn(program!, rest, {
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    windowsHide: true,
    env: { ...process.env, ...variables, ...(debug && { DEBUG: debug.area, DEBUG_COLORS: 'no' }) },
    // The child gets its own process group, so that a Ctrl-C reaches it once, through its parent. If the parent dies,
    // the child's stdout closes.
    detached: true,
  })
  if (companion) child.on('message', message => companion.onMessage?.(message))
  createInterface({ input: child.stdout! }).on('line', text => {
    const line = parseJson(text) // a process that was killed while writing leaves a partial line
    if (line !== undefined) onLine(line)
  })
  let lastLine = ''
  createInterface({ input: child.stderr! }).on('line', line => {
    if (debug && line.includes(`${debug.area} `)) debug.onLine(line)
    else lastLine = line
  })
  const send = (message: object): void => {
    // Sending fails only if the process is ending, which `ended` reports.
    if (child.connected) child.send(message, () => {})
  }
  return {
    pid: child.pid,
    ended: end(child, () => lastLine),
    kill: signal => void child.kill(signal),
    interrupt: signal => send({ interrupt: signal }),
    send,
  }
}

async function end(child: ChildProcess, lastLine: () => string): Promise<ChildEnd> {
  try {
    const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null]
    return { code, signal, lastLine: lastLine() }
  } catch (error) {
    return { code: null, signal: null, lastLine: messageOf(error) }
  }
}
