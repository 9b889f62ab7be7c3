import { spawn } from 'node:child_process'
import { extname } from 'node:path'
import { errorToData } from '../../core/errors.ts'
import { parseJson } from '../../core/parse-json.ts'

export type Answer<T> = { value: T } | { reason: string }

/** A call of an exported function. Its arguments and result must survive JSON. */
interface Call {
  /** URL without the extension, which differs between source and build. */
  module: URL | string
  name: string
  args: readonly unknown[]
}

/**
 * Entry point of the child process. Prints its answer as the last line of stdout.
 * @public called by the text of the child's script
 */
export async function answerProbe({ module, name, args }: Call): Promise<void> {
  let answer: Answer<unknown>
  try {
    const exported = await import(`${module}${extname(import.meta.url)}`)
    answer = { value: await exported[name](...args) }
  } catch (error) {
    const { message } = errorToData(error, 'BACKEND_UNAVAILABLE')
    answer = { reason: firstLine(message.replace(/: see `murmur doctor`$/, '')) }
  }
  // Exits immediately, because native threads can keep a process alive or crash it during its normal exit.
  process.stdout.write(`\n${JSON.stringify(answer)}\n`, () => process.kill(process.pid, 'SIGKILL'))
}

/** Makes a call in a new process, which a GPU driver may crash or hang, for at most `deadlineMs` milliseconds. */
export async function inChild<T>(call: Call, deadlineMs: number, signal?: AbortSignal): Promise<Answer<T>> {
  signal?.throwIfAborted()
  const script = `import(${JSON.stringify(import.meta.url)}).then(m => m.answerProbe(${JSON.stringify(call)}))`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: deadlineMs,
    killSignal: 'SIGKILL',
    ...(signal && { signal }),
  })
  let out = ''
  let errors = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    out = (out + text).slice(-MAX_OUTPUT)
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-MAX_OUTPUT)
  })
  const began = performance.now()
  const { promise: ended, resolve } = Promise.withResolvers<string>()
  child.on('error', error => resolve(error.message))
  child.on('close', (code, killedBy) => {
    const timedOut = performance.now() - began >= deadlineMs
    resolve(timedOut ? `no answer within ${deadlineMs} ms` : `the process died (${killedBy ?? `exit code ${code}`})`)
  })
  const end = await ended
  signal?.throwIfAborted()
  return parseAnswer<T>(out) ?? { reason: [end, firstLine(errors)].filter(Boolean).join(': ') }
}

const MAX_OUTPUT = 64 * 1024

/** Parses the child's answer, which is its last line, because native libraries also write to stdout. */
function parseAnswer<T>(output: string): Answer<T> | undefined {
  return parseJson(output.trim().split('\n').at(-1) ?? '') as Answer<T> | undefined
}

const firstLine = (text: string): string => text.trim().split('\n')[0]!.slice(0, 400)
