import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'

/** What a wait costs, in seconds. Other load on the machine changes neither figure much, unlike the elapsed time. */
export interface Cost {
  cpu: number
  /** The time in which no thread could run, because all were sleeping or waiting for the disk. */
  idle: number
}

const SAMPLE_MS = 50
const TICKS_PER_SECOND = 100

/** Returns what `read` finds in /proc, or nothing if the process or thread has just ended. */
function unlessEnded<T>(read: () => T[]): T[] {
  try {
    return read()
  } catch {
    return []
  }
}

const statOf = (path: string): string[] =>
  unlessEnded(() => readFileSync(`${path}/stat`, 'utf8').split(') ')[1]!.split(' '))
const secondsOf = (ticks: string[]): number => ticks.reduce((sum, each) => sum + Number(each), 0) / TICKS_PER_SECOND
const threadsOf = (folder: string): string[] =>
  unlessEnded(() => readdirSync(`${folder}/task`).map(id => `${folder}/task/${id}`))

/** Returns the folders in /proc of a process and its descendants. */
function family(pid: number | string): string[] {
  const children = threadsOf(`/proc/${pid}`).flatMap(thread =>
    unlessEnded(() => readFileSync(`${thread}/children`, 'utf8').match(/\d+/g) ?? []),
  )
  return [`/proc/${pid}`, ...children.flatMap(family)]
}

/** The CPU seconds of all children of this process that have ended. */
const endedSeconds = (): number => secondsOf(statOf('/proc/self').slice(13, 15))

/** A command whose cost is followed, with that of its children. It needs Linux, and only one may run at a time. */
export class Watched implements AsyncDisposable {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #closed: Promise<unknown>
  readonly #lines: AsyncIterator<string>
  readonly #endedBefore = endedSeconds()
  #idle = 0
  #errors = ''

  constructor([command, ...args]: readonly string[]) {
    this.#child = spawn(command!, args)
    this.#child.stderr.on('data', text => {
      this.#errors = `${this.#errors}${text}`.slice(-2000)
    })
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
    let last = performance.now()
    const sampler = setInterval(() => {
      const threads = family(this.#child.pid!).flatMap(threadsOf)
      if (!threads.some(thread => statOf(thread)[0] === 'R')) this.#idle += (performance.now() - last) / 1000
      last = performance.now()
    }, SAMPLE_MS)
    this.#closed = once(this.#child, 'close').finally(() => clearInterval(sampler))
  }

  /** The cost since the command began. */
  get cost(): Cost {
    const ticks = family(this.#child.pid!).flatMap(folder => statOf(folder).slice(11, 15))
    return { cpu: secondsOf(ticks) + endedSeconds() - this.#endedBefore, idle: this.#idle }
  }

  /** Waits for the next line of stdout that contains a text. @returns the cost until then */
  async until(text: string): Promise<Cost> {
    for (let line = await this.#lines.next(); !line.done; line = await this.#lines.next())
      if (line.value.includes(text)) return this.cost
    throw this.#failure(`has not printed ${text}`)
  }

  /** Waits until the command's server answers. @returns the name of its first model */
  async servedModel(url: string): Promise<string> {
    while (this.#child.exitCode === null) {
      const response = await fetch(`${url}/models`).catch(() => undefined)
      if (response?.ok) return ((await response.json()) as { data: { id: string }[] | null }).data?.[0]?.id ?? ''
      await new Promise(resolve => setTimeout(resolve, SAMPLE_MS))
    }
    throw this.#failure('has not served')
  }

  /** Waits until the command has succeeded. @returns its whole cost, and the rest of its stdout */
  async end(): Promise<Cost & { output: string }> {
    const lines = await Array.fromAsync({ [Symbol.asyncIterator]: () => this.#lines })
    await this.#closed
    if (this.#child.exitCode !== 0) throw this.#failure('has failed')
    return { ...this.cost, output: lines.join('\n') }
  }

  /** Interrupts the command as Ctrl-C does, but only once, because a second interrupt would skip its checkpoint. */
  interrupt(): void {
    if (!this.#child.killed) this.#child.kill('SIGINT')
  }

  /** Interrupts the command, and waits for its end. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.interrupt()
    await this.#closed
  }

  #failure(problem: string): Error {
    return new Error(`${this.#child.spawnargs.join(' ')} ${problem}:\n${this.#errors}`)
  }
}
