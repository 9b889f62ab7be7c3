import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { systemClock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { type ErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import { addChildTime } from '../../core/processor-time.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { Semaphore } from '../../core/semaphore.ts'

export const INSTALL_PYTORCH =
  "run `pip install './python[finetune]'` in a clone of murmur, or set MURMUR_PYTHON to a Python that has it"

/** As in python/src/murmur_mesh/_worker/__main__.py, which describes the frames. */
const PROTOCOL = 1

/** For a device that hangs. One step of a large model on a CPU can take most of an hour. */
const DEADLINE_MS = 3 * 3_600_000
const HELLO_MS = 60_000

/** Unlike `-m`, it imports nothing from the current folder, which may be a downloaded model's. */
const PROGRAM =
  'import sys; sys.path[:] = filter(None, sys.path); from murmur_mesh._worker.__main__ import main; main()'

export type Reply<Fields> = Fields & { values: Float32Array }

interface RequestInit {
  /** The adapter's parameters. @default they stay as they are */
  values?: Float32Array | undefined
  signal?: AbortSignal | undefined
}

/** A Python process that computes with transformers and PEFT, one request at a time. */
export class PythonWorker implements AsyncDisposable {
  versions: Readonly<Record<string, string>> = {}
  isOpen = true
  readonly #child: ChildProcessWithoutNullStreams
  readonly #chunks: AsyncIterator<Uint8Array>
  /** Resolves with the cause. */
  readonly #ended: Promise<string>
  readonly #turn = new Semaphore(1)
  #unread: Uint8Array = new Uint8Array(0)

  private constructor(python: string) {
    // Not imported, because browser peers bundle the trainer too.
    const child = process.getBuiltinModule('node:child_process').spawn(python, ['-c', PROGRAM], { windowsHide: true })
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log = (log + text).slice(-1000)
    })
    child.stdin.on('error', () => {}) // reading the reply reports it
    this.#child = child
    this.#chunks = child.stdout[Symbol.asyncIterator]()
    this.#ended = new Promise<string>(resolve => {
      child.on('error', error => resolve(error.message))
      child.on('close', (code, signal) => {
        const cause = signal ?? (log.trim().split('\n').at(-1) || `exit code ${code}`)
        resolve(signal === 'SIGKILL' ? 'it was killed, perhaps for lack of memory: try a lower --memory' : cause)
      })
    }).finally(() => {
      this.isOpen = false
    })
  }

  /** Is quick, as torch is not imported yet. @throws MurmurError `BACKEND_UNAVAILABLE` with the install line */
  static async start(signal?: AbortSignal): Promise<PythonWorker> {
    const { MURMUR_PYTHON } = process.env
    const failures: string[] = []
    for (const python of MURMUR_PYTHON ? [MURMUR_PYTHON] : ['python3', 'python']) {
      const worker = new PythonWorker(python)
      try {
        const { protocol, versions } = await withDeadline(systemClock, HELLO_MS, 'starting', signal, () =>
          worker.request<{ protocol: number; versions: Record<string, string> }>('hello'),
        )
        if (protocol === PROTOCOL) return Object.assign(worker, { versions })
        failures.push(`${python}: its murmur-mesh is of another release`)
      } catch (error) {
        failures.push(`${python}: ${worker.isOpen ? messageOf(error) : await worker.#ended}`)
      }
      await worker.close()
      signal?.throwIfAborted()
    }
    const message = `The PyTorch backend is not installed (${failures[0]}): ${INSTALL_PYTORCH}`
    throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message, details: { backend: 'pytorch', failures } })
  }

  /** An aborted request is still computed, and its reply dropped. @throws MurmurError that the worker reports, or if it ends */
  async request<Fields>(
    task: string,
    fields: object = {},
    { values = new Float32Array(0), signal }: RequestInit = {},
  ): Promise<Reply<Fields>> {
    const exchange = (): Promise<Reply<Fields>> => this.#exchange({ task, ...fields }, values)
    return await withDeadline(systemClock, DEADLINE_MS, 'waiting for PyTorch', signal, inner =>
      this.#turn.run(exchange, inner),
    )
  }

  /** The worker has nothing to save. */
  async close(): Promise<void> {
    this.#child.kill('SIGKILL')
    for (const stream of this.#child.stdio) stream?.destroy()
    await this.#ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #exchange<Fields>(request: object, values: Float32Array): Promise<Reply<Fields>> {
    const json = new TextEncoder().encode(JSON.stringify(request))
    const lengths = new Uint8Array(Uint32Array.of(json.length, values.byteLength).buffer)
    for (const bytes of [lengths, json, rawBytes(values)]) this.#child.stdin.write(bytes)
    const [jsonBytes, valueBytes] = new Uint32Array(await this.#read(lengths.length))
    const reply: Fields & { cpuMs?: number; error?: { code: ErrorCode; message: string } } = JSON.parse(
      new TextDecoder().decode(await this.#read(jsonBytes!)),
    )
    addChildTime(reply.cpuMs ?? 0)
    if (reply.error) throw new MurmurError({ ...reply.error, details: { backend: 'pytorch' } })
    return { ...reply, values: new Float32Array(await this.#read(valueBytes!)) }
  }

  async #read(length: number): Promise<ArrayBuffer> {
    const bytes = new Uint8Array(length)
    for (let at = 0; at < length; ) {
      if (this.#unread.length === 0) this.#unread = await this.#nextChunk()
      const piece = this.#unread.subarray(0, length - at)
      bytes.set(piece, at)
      at += piece.length
      this.#unread = this.#unread.subarray(piece.length)
    }
    return bytes.buffer
  }

  async #nextChunk(): Promise<Uint8Array> {
    const next = await this.#chunks.next().catch(() => undefined)
    if (next?.value) return next.value
    throw new MurmurError({
      code: 'BACKEND_UNAVAILABLE',
      message: `The PyTorch process has ended: ${await this.#ended}`,
    })
  }
}

/** One request to a process of its own. */
export async function askPython<Fields>(task: string, fields: object, signal?: AbortSignal): Promise<Fields> {
  await using worker = await PythonWorker.start(signal)
  return await worker.request<Fields>(task, fields, { signal })
}
