import { once } from 'node:events'
import type { Writable } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import type { ErrorCode, ErrorData } from '../../core/errors.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { Reporter, TaskView } from '../../tasks/context.ts'
import { type ColorStream, type Paint, paintFor, plainPaint } from './line.ts'
import type { Canvas, PeerView, PeerViewInit } from './peer-view.ts'

/** A process's output stream: a terminal, a pipe or a file. */
export interface OutputStream extends Writable, ColorStream {
  columns?: number
  rows?: number
}

export interface OutputComponents {
  stdout: OutputStream
  stderr: OutputStream
  env: Readonly<Record<string, string | undefined>>
}

export interface OutputInit {
  /** Prints results as JSON, one object per line. @default false */
  json?: boolean
  /** Prints only results and errors. @default false */
  quiet?: boolean
}

/** A failure as data; `UNEXPECTED` for a bug. */
type FailureData = Omit<ErrorData, 'code'> & { code: ErrorCode | 'UNEXPECTED' }

interface Screen {
  draw(lines: (columns: number, rows: number) => readonly string[]): void
  /** Ends the redrawing, and leaves the last picture on the screen. */
  done(): void
}

/**
 * The one place that writes to stdout and stderr: results to the first, everything else to the second. Output to a
 * closed stream is dropped.
 */
export class Output implements Reporter {
  readonly json: boolean
  /** Styles the text of results. It leaves the text plain unless stdout is a terminal that shows colours. */
  readonly paint: Paint
  /** Fires with the system's error when stdout is closed: `EPIPE` if its reader has exited, as `head` does. */
  readonly closed: AbortSignal
  readonly #quiet: boolean
  readonly #stdout: OutputStream
  readonly #stderr: OutputStream
  readonly #env: OutputComponents['env']
  /** Clears the live view, if any, during a write. */
  #aside: (write: () => void) => void = write => write()

  constructor({ stdout, stderr, env }: OutputComponents, init: OutputInit = {}) {
    const closed = new AbortController()
    stdout.on('error', error => closed.abort(error))
    stderr.on('error', () => {}) // a failure of stderr cannot be reported anywhere
    this.closed = closed.signal
    this.json = init.json ?? false
    this.#quiet = init.quiet ?? false
    this.#stdout = stdout
    this.#stderr = stderr
    this.#env = env
    this.paint = paintFor(stdout, env)
  }

  /** Width of the terminal; undefined if stdout is a pipe or a file. */
  get columns(): number | undefined {
    return this.#stdout.isTTY ? this.#stdout.columns : undefined
  }

  /** Prints a result: `value` as one line of JSON with --json, else the text, which may have several lines. */
  result(value: unknown, text: () => string): void {
    this.#write(this.#stdout, `${this.json ? JSON.stringify(value) : text()}\n`)
  }

  /** Prints `value` as one line of JSON with --json, else the line `instead`, if there is one. */
  event(value: unknown, instead?: string): void {
    if (this.json) this.result(value, () => '')
    else if (instead !== undefined) this.line(instead)
  }

  /** Prints the next piece of a growing text result. Resolves when stdout accepts more. */
  async stream(text: string, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (!this.#stdout.write(this.#stdout.isTTY ? withoutControls(text) : text))
      await once(this.#stdout, 'drain', { signal })
  }

  /** Prints help: on stdout if requested, else on stderr. */
  help(text: string, asked: boolean): void {
    this.#write(asked ? this.#stdout : this.#stderr, text)
  }

  /** Prints a line on stderr, unless --quiet. */
  line(text: string): void {
    if (!this.#quiet) this.#write(this.#stderr, `${text}\n`)
  }

  /** Prints a line on stderr even with --quiet, for what a user must know before passing a file on. */
  notice(text: string): void {
    this.#write(this.#stderr, `${text}\n`)
  }

  /** Prints a picture made of characters on stderr, if that is a terminal with colours and room for it. */
  picture(draw: () => readonly string[]): void {
    if (this.#quiet || !this.#canDraw || paintFor(this.#stderr, this.#env) === plainPaint) return
    const lines = draw()
    const width = Math.max(...lines.map(line => stripVTControlCharacters(line).length))
    if (width <= (this.#stderr.columns ?? 0)) this.line(lines.join('\n'))
  }

  /** Prints a warning on stderr, unless --quiet. */
  warn(message: string): void {
    this.line(`murmur: warning: ${oneLine(message)}`)
  }

  /** Prints the error that ends a command: one line on stderr, and with --json an object on stdout. */
  failure(error: FailureData): void {
    this.#write(this.#stderr, `murmur: ${oneLine(error.message)}\n`)
    if (this.json) this.#write(this.#stdout, `${JSON.stringify({ error })}\n`)
  }

  /** Shows a peer's or swarm's progress on stderr: a live view on a terminal, else lines; nothing with --quiet. */
  async peerProgress(init: PeerViewInit): Promise<PeerView> {
    const { liveView, plainView, silentView } = await import('./peer-view.ts')
    if (this.#quiet) return silentView
    if (!this.#canDraw) return plainView(text => this.line(text), init)
    const view = await this.#live(canvas => liveView(canvas, init))
    const said = new Set<string>()
    return {
      ...view,
      write: event => {
        view.write(event)
        // The live view has room only for the start of its last warning, so these two kinds are also printed in full,
        // once.
        if (
          event.type !== 'warning' ||
          !['data-skipped', 'privacy-noise'].includes(event.reason) ||
          said.has(event.message)
        )
          return
        said.add(event.message)
        this.warn(event.message)
      },
    }
  }

  /** Shows other progress on stderr: several live lines on a terminal, else the first of them now and then. */
  async taskProgress(): Promise<TaskView> {
    const { liveTask, plainTask, silentTask } = await import('./task-view.ts')
    if (this.#quiet) return silentTask
    if (!this.#canDraw) return plainTask(text => this.line(text), systemClock.now)
    return this.#live(liveTask)
  }

  /** Opens a screen on which a result is redrawn in place on stdout. Returns undefined if stdout is no terminal. */
  async screen(): Promise<Screen | undefined> {
    const stream = this.#stdout
    if (!stream.isTTY || this.#env.TERM === 'dumb') return undefined
    const { createLogUpdate } = await import('log-update')
    const update = createLogUpdate(stream as NodeJS.WriteStream)
    return {
      draw: lines => update(lines(stream.columns ?? 80, stream.rows ?? 24).join('\n')),
      done: () => update.done(),
    }
  }

  get #canDraw(): boolean {
    return this.#stderr.isTTY === true && this.#env.TERM !== 'dumb'
  }

  async #live<V extends { redraw(): void }>(view: (canvas: Canvas) => V): Promise<V> {
    const { createLogUpdate } = await import('log-update')
    const stream = this.#stderr
    const paint = paintFor(stream, this.#env)
    // log-update uses the stream's size and `write` only.
    const update = createLogUpdate(stream as NodeJS.WriteStream)
    const live = view({
      draw: lines => update(lines.join('\n')),
      done: () => {
        this.#aside = write => write()
        update.done()
      },
      options: () => ({ columns: stream.columns ?? 80, rows: stream.rows ?? 24, paint }),
    })
    this.#aside = write => {
      update.clear()
      write()
      live.redraw()
    }
    return live
  }

  #write(stream: OutputStream, text: string): void {
    this.#aside(() => stream.write(text))
  }
}

/** Replaces control characters except newline and tab, because generated text must not control the terminal. */
export function withoutControls(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, '\ufffd')
}

/** Joins a message's lines. Messages of native libraries can have several, and an error is printed in one. */
function oneLine(text: string): string {
  return withoutControls(text.trim().replaceAll(/\s*\n\s*/g, ' '))
}
