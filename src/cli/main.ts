import { setTimeout as delay, setImmediate as immediate } from 'node:timers/promises'
import { CommanderError } from 'commander'
import { errorToData, MurmurError, messageOf } from '../core/errors.ts'
import { countBuffersAsMemory } from '../core/machine/external-memory.ts'
import { takeArguments } from '../core/machine/hidden-arguments.ts'
import { runner } from './commands/command.ts'
import { withOperandLast } from './options/arguments.ts'
import { createProgram } from './program.ts'
import { terminalOf, withAnswers } from './terminal/ask.ts'
import { exitCodeOf, SUCCESS, UNEXPECTED } from './terminal/exit-codes.ts'
import { Interrupt } from './terminal/interrupt.ts'
import { Output } from './terminal/output.ts'

/**
 * Milliseconds that a finished command may hold handles open before the process exits anyway: libp2p leaves a timer of a second behind
 * that nobody can cancel.
 */
const LINGER_MS = 100

/**
 * The milliseconds after which a command has loaded its modules, so that a flag of V8 may be changed. After such a
 * change V8 rejects all cached code, including Node's own.
 */
const LOADED_MS = 20_000

/** The escape sequence that shows the cursor again, which a live view hides. */
const SHOW_CURSOR = '\u001b[?25h'

/** Runs the command that this process was started with and sets its exit code. */
export async function main(): Promise<void> {
  setTimeout(countBuffersAsMemory, LOADED_MS).unref()
  const args = takeArguments()
  const output = new Output(
    { stdout: process.stdout, stderr: process.stderr, env: process.env },
    { json: hasFlag(args, '--json'), quiet: hasFlag(args, '--quiet') },
  )
  process.on('uncaughtException', error => process.exit(report(error, output)))

  const run = runner({
    output,
    interrupt: () => {
      const interrupt = new Interrupt({
        source: process,
        now: () => performance.now(),
        print: line => output.line(line),
        end: endBySignal,
      })
      receiveInterrupts()
      const stop = () => interrupt.abort('stdout was closed')
      if (output.closed.aborted) stop()
      else output.closed.addEventListener('abort', stop, { once: true })
      return interrupt
    },
  })
  const terminal = output.json ? undefined : terminalOf(process)
  const command = (words: readonly string[]): Promise<unknown> =>
    createProgram({ run, output }).parseAsync(withOperandLast(words), { from: 'user' })
  process.exitCode = await execute(() => withAnswers(command, args, terminal), output)
  await new Promise(written => process.stdout.write('', written))
  await delay(LINGER_MS, undefined, { ref: false })
  process.exit()
}

/**
 * Treats a parent's `Child.interrupt` messages as signals. Node queues messages until there is a listener, so one sent
 * during the start is not lost.
 */
function receiveInterrupts(): void {
  process.on('message', (message: { interrupt?: unknown } | null) => {
    const signal = message?.interrupt
    if (signal === 'SIGINT' || signal === 'SIGTERM') process.emit(signal, signal)
  })
  process.channel?.unref()
}

/**
 * Ends the process as an unhandled Ctrl-C would, with exit code 130 in a shell. `process.exit` would wait for the
 * trainer's thread, and abort if that thread is running native code.
 */
function endBySignal(): void {
  if (process.stderr.isTTY) process.stderr.write(SHOW_CURSOR)
  process.removeAllListeners('SIGINT')
  process.kill(process.pid, 'SIGINT')
}

async function execute(command: () => Promise<void>, output: Output): Promise<number> {
  try {
    await command()
    await immediate() // a failed write is reported in the next turn of the event loop
    return brokenPipe(output) ? SUCCESS : checkWritten(output)
  } catch (error) {
    return brokenPipe(output) ? SUCCESS : report(error, output)
  }
}

/** Prints the error in one line and returns its exit code. */
function report(thrown: unknown, output: Output): number {
  const error = usageError(thrown)
  if (error === undefined) return SUCCESS
  const known = error instanceof MurmurError
  if (known) output.failure(errorToData(error, error.code))
  else {
    const message = messageOf(error)
    const hint = 'this is a bug in murmur; set MURMUR_DEBUG=1 to print the stack trace'
    output.failure({ code: 'UNEXPECTED', message: `${message} (${hint})`, details: {} })
  }
  if (process.env.MURMUR_DEBUG) console.error(thrown)
  return known ? exitCodeOf(error.code) : UNEXPECTED
}

/** Converts commander's errors to `USAGE`; undefined after the help or version text. */
function usageError(thrown: unknown): unknown {
  if (!(thrown instanceof CommanderError)) return thrown
  if (thrown.exitCode === 0) return undefined
  const message = thrown.code === 'commander.help' ? 'Expected a command; see `murmur --help`' : thrown.message
  return new MurmurError({ code: 'USAGE', message: message.replace(/^error: /, ''), cause: thrown })
}

function brokenPipe({ closed }: Output): boolean {
  return closed.aborted && (closed.reason as NodeJS.ErrnoException).code === 'EPIPE'
}

/**
 * Returns the exit code of a command that has succeeded. It has failed after all if its result did not reach stdout,
 * for example on a full disk.
 */
function checkWritten(output: Output): number {
  if (!output.closed.aborted) return SUCCESS
  const { message } = output.closed.reason as Error
  return report(new MurmurError({ code: 'STORAGE_FAILED', message: `Could not write to stdout: ${message}` }), output)
}

/**
 * Whether the arguments hold a flag. This is needed before they are parsed, because --json and --quiet also apply to
 * parse errors.
 */
function hasFlag(args: readonly string[], flag: string): boolean {
  const end = args.indexOf('--')
  return args.slice(0, end < 0 ? args.length : end).includes(flag)
}
