import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import * as z from 'zod'
import { debug } from '../../core/debug-log.ts'
import { type ErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import { Frames } from '../../core/frames/frames.ts'
import { type MemoryAddress, openShared } from '../../core/frames/shared-memory.ts'
import { addChildTime } from '../../core/machine/processor-time.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { Semaphore } from '../../core/time/semaphore.ts'

export const INSTALL_PYTORCH =
  'run `pip install "./python[finetune]"` in a clone of murmur, or set MURMUR_PYTHON to a Python that has it'

/** The protocol's version, as in python/src/murmur_mesh/_worker/__main__.py. */
const PROTOCOL = 5

/** The deadline of a request, in case a device hangs. One step of a large model on a CPU can take most of an hour. */
const DEADLINE_MS = 3 * 3_600_000
const HELLO_MS = 60_000

/**
 * The number of characters retained from the end of stderr. It is large because a C++ stack trace follows the error's
 * message.
 */
const LOG_LENGTH = 16_000

/**
 * The program for `python -c`. Unlike `-m`, it imports nothing from the current folder, which may be a downloaded
 * model's.
 */
const PROGRAM =
  'import sys; sys.path[:] = filter(None, sys.path); from murmur_mesh._worker.__main__ import main; main()'

/**
 * How far a Python got. The furthest explains a failure: on Windows, `python3` is usually the Store's stub, which starts
 * but is no Python.
 */
const PROGRESS = { absent: 0, started: 1, ranPython: 2, answered: 3 }

/** The line that names an exception of Python or C++. */
const EXCEPTION = /^([\w.]*(Error|Exception)|what\(\)):/

/** A reply's fields, with its payload as float32 values and as the bytes under them. */
export type Reply<Fields> = Fields & { values: Float32Array; bytes: Uint8Array }

const replySchema = z.looseObject({
  cpuMs: z.number().default(0),
  /** Why faster ways of computing are not used. */
  discarded: z.array(z.string()).default([]),
  error: z.object({ code: z.custom<ErrorCode>(), message: z.string() }).optional(),
})

interface Hello {
  protocol: number
  versions: Record<string, string>
  memory?: MemoryAddress | null
}

export interface RequestInit {
  /** The values sent with the request, such as the adapter's parameters. @default none: the adapter stays as it is */
  values?: ArrayBufferView | undefined
  /** Receives the reply's first values, even after an abort. The reply then holds the rest. */
  into?: ArrayBufferView | undefined
  /** Called once the worker has the request. It may block this thread without holding the worker up. */
  meanwhile?: (() => void) | undefined
  signal?: AbortSignal | undefined
}

/** A Python process that computes with transformers and PEFT, one request at a time. */
export class PythonWorker implements AsyncDisposable {
  versions: Readonly<Record<string, string>> = {}
  isOpen = true
  /** Resolves with the cause when the process has ended. */
  readonly ended: Promise<string>
  readonly #child: ChildProcessWithoutNullStreams
  readonly #frames: Frames
  readonly #turn = new Semaphore(1)
  #hasAnswered = false

  private constructor(python: string) {
    // The module is not imported, because browser peers bundle the trainer too.
    const child = process.getBuiltinModule('node:child_process').spawn(python, ['-c', PROGRAM], { windowsHide: true })
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log = (log + text).slice(-LOG_LENGTH)
    })
    this.#child = child
    this.#frames = new Frames({
      name: 'The PyTorch process',
      output: child.stdin,
      chunks: child.stdout[Symbol.asyncIterator](),
      ended: async () =>
        new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: `The PyTorch process has ended: ${await this.ended}` }),
    })
    this.ended = new Promise<string>(resolve => {
      child.on('error', error => resolve(error.message))
      child.on('close', (code, signal) => {
        const cause = causeOfEnd(log, code, signal)
        resolve(signal === 'SIGKILL' ? 'it was killed, perhaps for lack of memory: try a lower --memory' : cause)
      })
    }).finally(() => {
      this.isOpen = false
    })
  }

  /**
   * Starts a worker with the first Python that has murmur-mesh. This is quick, as torch is not imported yet.
   * @throws MurmurError `BACKEND_UNAVAILABLE` with the command that installs it
   */
  static async start(signal?: AbortSignal): Promise<PythonWorker> {
    const { MURMUR_PYTHON } = process.env
    const failures: { text: string; progress: number }[] = []
    for (const python of MURMUR_PYTHON ? [MURMUR_PYTHON] : ['python3', 'python']) {
      const worker = new PythonWorker(python)
      try {
        const { protocol, versions, memory } = await withDeadline(systemClock, HELLO_MS, 'starting', signal, () =>
          worker.request<Hello>('hello'),
        )
        if (protocol === PROTOCOL) {
          if (memory) worker.#frames.memory = await openShared(memory)
          return Object.assign(worker, { versions })
        }
        const text = `${python}: its murmur-mesh is not the version that this murmur needs`
        failures.push({ text, progress: PROGRESS.answered })
      } catch (error) {
        const cause = worker.isOpen ? messageOf(error) : await worker.ended
        failures.push({ text: `${python}: ${cause}`, progress: worker.#progress(cause) })
      }
      await worker.close()
      signal?.throwIfAborted()
    }
    const texts = failures.sort((a, b) => b.progress - a.progress).map(({ text }) => text)
    const message = `The PyTorch backend is not installed (${texts[0]}): ${INSTALL_PYTORCH}`
    throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message, details: { backend: 'pytorch', failures: texts } })
  }

  /** Returns how far this worker got before its start failed. */
  #progress(cause: string): number {
    if (this.#child.pid === undefined) return PROGRESS.absent
    if (this.#hasAnswered) return PROGRESS.answered
    return EXCEPTION.test(cause) ? PROGRESS.ranPython : PROGRESS.started
  }

  /**
   * Sends a request, and returns the reply. A request that is aborted after it was sent is still computed, and its
   * reply dropped.
   * @throws MurmurError the error that the worker reports, or one if it ends
   */
  async request<Fields>(
    task: string,
    fields: object = {},
    { values = new Float32Array(0), into = new Float32Array(0), meanwhile, signal }: RequestInit = {},
  ): Promise<Reply<Fields>> {
    const exchange = (): Promise<Reply<Fields>> => this.#exchange({ task, ...fields }, values, into, meanwhile)
    return await withDeadline(systemClock, DEADLINE_MS, 'waiting for PyTorch', signal, inner =>
      this.#turn.run(exchange, inner),
    )
  }

  /** Kills the process, which has nothing to save. */
  async close(): Promise<void> {
    this.#child.kill('SIGKILL')
    for (const stream of this.#child.stdio) stream?.destroy()
    await this.ended
    await this.#turn.run(async () => {
      await this.#frames.memory?.close()
      this.#frames.memory = undefined
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #exchange<Fields>(
    request: object,
    payload: ArrayBufferView,
    into: ArrayBufferView,
    meanwhile?: () => void,
  ): Promise<Reply<Fields>> {
    let bytes = new Uint8Array(0)
    const reply = await this.#frames.ask(request, { payload, replyBytes: Infinity }, async () => {
      if (meanwhile) {
        // A long request leaves in pieces, for which the event loop must turn.
        if (this.#frames.isBackedUp) await new Promise(sent => this.#child.stdin.write('', sent))
        meanwhile()
      }
      return await this.#frames.receive(replySchema, ({ error }, length) => {
        bytes = new Uint8Array(Math.max(0, length - into.byteLength))
        return error ? [] : [into, bytes]
      })
    })
    this.#hasAnswered = true
    addChildTime(reply.cpuMs)
    for (const line of reply.discarded) debug.discarded?.('%s', line)
    if (reply.error) throw new MurmurError({ ...reply.error, details: { backend: 'pytorch' } })
    return { ...(reply as Fields), bytes, values: new Float32Array(bytes.buffer, 0, Math.floor(bytes.length / 4)) }
  }
}

/**
 * Finds why the process ended: the last exception of Python or C++ in its log. That need not be the last line, because
 * CUDA follows its errors with lines of advice.
 */
function causeOfEnd(log: string, code: number | null, signal: string | null): string {
  const lines = log.trim().split(/\s*\n\s*/)
  const error = lines.findLast(line => EXCEPTION.test(line))?.slice(0, 400)
  if (signal) return error ? `${signal} after ${error}` : signal
  return error ?? (lines.at(-1)!.slice(-400) || `exit code ${code}`)
}

/** Starts a worker for a single request, and returns the reply. */
export async function askPython<Fields>(task: string, fields: object, signal?: AbortSignal): Promise<Fields> {
  await using worker = await PythonWorker.start(signal)
  return await worker.request<Fields>(task, fields, { signal })
}
