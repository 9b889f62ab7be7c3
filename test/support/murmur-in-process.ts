import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import { runner } from '../../src/cli/commands/command.ts'
import { createProgram } from '../../src/cli/program.ts'
import { Interrupt } from '../../src/cli/terminal/interrupt.ts'
import { Output } from '../../src/cli/terminal/output.ts'
import { keepThreadsWarm } from './warm/warm-threads.ts'

keepThreadsWarm()

interface Printed {
  stdout: string
  stderr: string
}

export interface RunningCommand {
  /** Rejects with the command's error. */
  ended: Promise<Printed>
  /** The first match in either stream, past or to come. */
  printed(pattern: RegExp): Promise<string>
  /** Ctrl-C. */
  stop(): Promise<Printed>
}

/** Runs a command line without the cost of a process. */
export function murmurInProcess(...args: string[]): RunningCommand {
  const events = new EventEmitter()
  const text: Printed = { stdout: '', stderr: '' }
  const stream = (name: keyof Printed): PassThrough =>
    new PassThrough({ encoding: 'utf8' }).on('data', (chunk: string) => {
      text[name] += chunk
      events.emit('printed')
    })
  const output = new Output(
    { stdout: stream('stdout'), stderr: stream('stderr'), env: {} },
    { json: args.includes('--json') },
  )
  const interrupt = new Interrupt({ source: events, now: () => 0, print: () => {}, end: () => {} })
  const program = createProgram({ run: runner({ output, interrupt: () => interrupt }), output })
  const ended = program.parseAsync(args, { from: 'user' }).then(() => text)
  return {
    ended,
    printed: pattern =>
      new Promise((resolve, reject) => {
        const look = (): void => {
          const found = pattern.exec(text.stdout) ?? pattern.exec(text.stderr)
          if (!found) return
          events.off('printed', look)
          resolve(found[0])
        }
        events.on('printed', look)
        look()
        ended.then(() => reject(new Error(`murmur ${args.join(' ')} ended without ${pattern}`)), reject)
      }),
    stop() {
      interrupt.abort('stopped by the test')
      return ended
    },
  }
}
