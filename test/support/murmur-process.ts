import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import type { Recorded, TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { bundledSource } from './bundled-source.ts'
import { GC_OPTIONS } from './gc-options.ts'
import { findPool } from './warm/pool-protocol.ts'
import { type CommandProcess, warmProcess } from './warm/warm-process.ts'

const bin = fileURLToPath(new URL('../../bin/murmur.js', import.meta.url))
const bundled = await bundledSource()

/** How long a process that is still running after its test may take to stop. */
const PATIENCE_MS = 2000

interface Ended {
  /** Null when a signal ended it. */
  code: number | null
  signal: NodeJS.Signals | null
  /** What it said on stderr. */
  err: string
  /** The last object it printed. */
  last: Record<string, unknown>
}

type EventOf<K extends TelemetryEvent['type']> = Extract<Recorded, { type: K }>

interface Listening {
  type: 'listening'
  peer: string
  run: string
  invitations: string[]
}

/** A `murmur ... --json` process and what it prints, line by line. Ended when the test ends, whatever happens. */
export interface MurmurProcess {
  readonly ended: Promise<Ended>
  pid: number | undefined
  kill(signal: NodeJS.Signals): void
  /** Resolves with the first object it printed, past or to come, that the test accepts. */
  object(accepts: (object: Record<string, unknown>) => boolean): Promise<Record<string, unknown>>
  /** The object printed once others can reach it. */
  listening(): Promise<Listening>
  /** Resolves with the first event, past or to come, that the test accepts; rejects when the process ended without it. */
  event<K extends TelemetryEvent['type']>(type: K, accepts?: (event: EventOf<K>) => boolean): Promise<EventOf<K>>
  all<K extends TelemetryEvent['type']>(type: K): EventOf<K>[]
  /** The newest of its kind. */
  latest<K extends TelemetryEvent['type']>(type: K): EventOf<K> | undefined
}

export interface SpawnInit {
  /** Whether the process itself is the subject, such as its memory or its end, so that it must be a new one. */
  isCold?: boolean
  /** Code to run before murmur does, as a module. */
  preload?: string
  /** An installed `murmur` to run instead of this source. */
  program?: string | undefined
  cwd?: string
  /** A command that runs the rest of the command line, such as `Hosts.on`. */
  via?: readonly string[]
  /** Added to this process's own. */
  env?: Record<string, string>
}

/**
 * For `preload`: runs code in the process as soon as that has printed a line with this text. So it comes in time however late a test would
 * read the line.
 */
export function oncePrinted(text: string, code: string): string {
  return `const { stdout } = process
    const write = stdout.write
    stdout.write = function (line, ...rest) {
      const written = write.call(stdout, line, ...rest)
      if (String(line).includes(${JSON.stringify(text)})) {
        stdout.write = write
        ${code}
      }
      return written
    }`
}

/** For `event`: accepts a successful exchange with this partner. */
export const okWith =
  (partner: string, after = 0) =>
  (event: { partner: string; outcome: string; time: number }) =>
    event.partner === partner && event.outcome === 'ok' && event.time > after

/** What Ctrl-C does, by the process itself. */
export const INTERRUPT = `process.kill(process.pid, 'SIGINT')`

/** Starts any program in a new process. */
export function coldProcess(
  [program, ...args]: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
): CommandProcess {
  const child = spawn(program!, args, { stdio: ['ignore', 'pipe', 'pipe'], cwd, env })
  const { pid, stdout, stderr } = child
  const closed = once(child, 'close').then(([code, signal]) => ({ code, signal }))
  return { pid, stdout, stderr, kill: signal => child.kill(signal), closed }
}

/**
 * Starts a command in a warm process, unless `init` asks for something that only a new one can give. It is ended with the test. The
 * caller must read both of its streams.
 */
export function startMurmur(t: ExecutionContext, args: readonly string[], init: SpawnInit = {}): CommandProcess {
  const { preload, program, via = [], isCold = Boolean(preload || program || via.length), cwd = process.cwd() } = init
  const env = { ...process.env, ...(!program && bundled), ...init.env }
  const options = preload ? ['--import', `data:text/javascript,${encodeURIComponent(preload)}`] : []
  const murmur = program ? [program] : [process.execPath, ...GC_OPTIONS, ...options, bin]
  const pool = isCold ? undefined : findPool()
  const child = pool ? warmProcess(pool, { args, cwd, env }) : coldProcess([...via, ...murmur, ...args], cwd, env)
  t.teardown(async () => {
    // A warm process that ends in order can serve another command.
    child.kill(pool ? 'SIGTERM' : 'SIGKILL')
    using _impatience = setTimeout(() => child.kill('SIGKILL'), PATIENCE_MS)
    await child.closed
  })
  return child
}

export function spawnMurmur(t: ExecutionContext, args: readonly string[], init: SpawnInit = {}): MurmurProcess {
  const child = startMurmur(t, [...args, '--json'], init)
  const objects: Record<string, unknown>[] = []
  const listeners = new Set<() => void>()
  const lines = createInterface({ input: child.stdout }).on('line', line => {
    objects.push(JSON.parse(line))
    for (const listener of listeners) listener()
  })
  const read = once(lines, 'close')
  let err = ''
  child.stderr.setEncoding('utf8').on('data', text => {
    err += text
  })
  const ended = Promise.all([child.closed, read]).then(([end]): Ended => ({ ...end, err, last: objects.at(-1) ?? {} }))
  const find = <T>(look: () => T | undefined, what: string): Promise<T> =>
    new Promise((resolve, reject) => {
      const listener = () => {
        const found = look()
        if (found === undefined) return
        listeners.delete(listener)
        resolve(found)
      }
      listeners.add(listener)
      listener()
      void ended.then(({ code }) =>
        reject(new Error(`murmur ${args.join(' ')}: ended with ${code} before ${what}\n${err.slice(-2000)}`)),
      )
    })
  const all = <K extends TelemetryEvent['type']>(type: K) =>
    objects.filter(object => object.type === type) as unknown as EventOf<K>[]
  return {
    ended,
    get pid() {
      return child.pid
    },
    kill: signal => void child.kill(signal),
    object: accepts => find(() => objects.find(accepts), 'the object'),
    listening: () => find(() => objects.find(({ type }) => type === 'listening') as Listening | undefined, 'listening'),
    event: (type, accepts = () => true) => {
      let seen = 0 // a look at every event once, however many there are
      return find(() => {
        for (; seen < objects.length; seen++) {
          const object = objects[seen] as unknown as Recorded
          if (object.type === type && accepts(object as EventOf<typeof type>)) return object as EventOf<typeof type>
        }
        return undefined
      }, `the ${type}`)
    },
    all,
    latest: type => objects.findLast(object => object.type === type) as EventOf<typeof type> | undefined,
  }
}
