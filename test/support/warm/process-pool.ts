import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { GC_OPTIONS } from '../gc-options.ts'
import { addToLedger, processorSeconds } from '../ledger.ts'
import { type Command, type End, findPool, type News, socketName } from './pool-protocol.ts'

/** murmur reads these whenever it needs them. Others may be read only once, so commands that differ in them share no process. */
const READ_LATE = /^(XDG_|HF_|MURMUR_|PYTHON|PYTEST_|OMP_|CUDA_)/

/** These bound the memory of idle processes. One that has run a real model keeps much of it. */
const MOST_IDLE = 12
const MOST_KILOBYTES = 800_000

/** The most recently used comes last. */
const idle: Host[] = []

/** A process of command-host.ts. */
class Host {
  readonly key: string
  readonly #child
  #command: { env: NodeJS.ProcessEnv; tell(news: News): void; openStreams: number } | undefined
  #charged = 0

  constructor(key: string, env: NodeJS.ProcessEnv) {
    this.key = key
    const args = [...GC_OPTIONS, join(import.meta.dirname, 'command-host.ts')]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe', 'pipe'], env })
    this.#child = child
    for (const each of [child, ...child.stdio]) (each as Socket | null)?.unref()
    // A host that is killed before it has read its command resets the channel, and `close` reports that end.
    child.stdio[3]!.on('error', () => {})
    for (const stream of ['stdout', 'stderr'] as const)
      child[stream]!.setEncoding('utf8').on('data', (chunk: string) => this.#take(stream, chunk))
    child.on('close', (code, signal) => {
      if (idle.includes(this)) idle.splice(idle.indexOf(this), 1)
      this.#end({ code, signal })
    })
  }

  /** @returns a function that signals the process, for as long as it runs this command */
  run(command: Command, tell: (news: News) => void): (signal: NodeJS.Signals) => void {
    const own = { env: command.env, tell, openStreams: 2 }
    this.#command = own
    ;(this.#child.stdio[3] as Socket).write(`${JSON.stringify(command)}\n`)
    tell({ pid: this.#child.pid! })
    return signal => {
      if (this.#command !== own) return
      this.#charge()
      this.#child.kill(signal)
      if (signal === 'SIGKILL') own.openStreams = Infinity // The ends of its streams may still be on their way.
    }
  }

  /** The host ends both streams of a command with one write of a null character and the exit code. */
  #take(stream: 'stdout' | 'stderr', chunk: string): void {
    const command = this.#command
    const [text, code] = chunk.split(/\0(\d+)$/)
    if (text) command?.tell({ stream, text })
    if (!command || code === undefined || --command.openStreams > 0) return
    this.#end({ code: Number(code), signal: null })
    if (this.#kilobytes() > MOST_KILOBYTES) return void this.#child.kill('SIGKILL')
    this.#child.kill('SIGCONT') // The test may have stopped it just after its last line.
    if (idle.push(this) > MOST_IDLE) idle.shift()!.#child.kill('SIGKILL')
  }

  /** Returns its resident memory, or infinity if it has ended. */
  #kilobytes(): number {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return Infinity
    return Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${this.#child.pid}/status`, 'utf8'))?.[1] ?? Infinity)
  }

  #end(end: End): void {
    this.#charge()
    this.#command?.tell(end)
    this.#command = undefined
  }

  /** The process is no descendant of the test that it works for. */
  #charge(): void {
    if (!this.#command) return
    const seconds = Math.max(this.#charged, processorSeconds(this.#child.pid!))
    addToLedger(this.#command.env, seconds - this.#charged)
    this.#charged = seconds
  }
}

function hostFor({ env }: Command): Host {
  const key = JSON.stringify(Object.entries(env).filter(([name]) => !READ_LATE.test(name)))
  const at = idle.findLastIndex(host => host.key === key)
  return at < 0 ? new Host(key, env) : idle.splice(at, 1)[0]!
}

function serve(client: Socket): void {
  let kill: ((signal: NodeJS.Signals) => void) | undefined
  const tell = (news: News): void => void client.write(`${JSON.stringify(news)}\n`)
  client.on('close', () => kill?.('SIGKILL'))
  createInterface({ input: client })
    .on('error', () => {}) // `close` follows.
    .on('line', line => {
      if (kill) kill(JSON.parse(line))
      else kill = hostFor(JSON.parse(line)).run(JSON.parse(line), tell)
    })
}

/**
 * Offers processes that run one murmur command after another, for as long as this process lives. A command has its process to itself,
 * with its own folder, variables and signals. Only its code is loaded and compiled already, which is most of a tiny run's cost.
 * @returns the variables by which tests find the pool; none outside Linux, where each command gets a new process
 */
export async function processPool(): Promise<Record<string, string>> {
  if (process.platform !== 'linux' || findPool()) return {}
  const folder = mkdtempSync(join(tmpdir(), 'murmur-pool-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const path = join(folder, socketName())
  await once(createServer(serve).listen(path).unref(), 'listening')
  return { MURMUR_TEST_POOL: path }
}
