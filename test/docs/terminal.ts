import { EventEmitter, once } from 'node:events'
import type { ExecutionContext } from 'ava'
import { coldProcess, startMurmur } from '../support/murmur-process.ts'
import type { CommandProcess } from '../support/warm/warm-process.ts'
import type { Shell } from './run-script.ts'

/** A command as its reader sees it, with standard output and error in one text. */
export interface Terminal {
  child: CommandProcess
  /** What it has printed so far. */
  text(): string
  hasEnded(): boolean
  ended: Promise<{ code: number | null; text: string }>
  /** Resolves with the pattern's first group once it is printed, and rejects if the command ends without it. */
  printed(pattern: RegExp): Promise<string>
}

/** For a line of output in the manual. Any number or hash may differ, a small loss has an exponent, and `...` stands for anything. */
export function patternOf(line: string): RegExp {
  const escaped = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
  const loose = (text: string) =>
    text
      .split(/\b[\da-f]{12,}\b|\d[\d.]*/)
      .map(escaped)
      .join('[\\da-f.]+(?:[-+]\\d+)?')
      .replace(/ +/g, ' +')
  return new RegExp(line.split('...').map(loose).join('.*'))
}

export function openTerminal(t: ExecutionContext, [program = '', ...args]: string[], shell: Shell): Terminal {
  const quiet = program === 'curl' ? ['--silent', '--fail', '--noproxy', '*'] : []
  const child =
    program === 'murmur'
      ? startMurmur(t, args, shell)
      : coldProcess([program, ...quiet, ...args], shell.cwd, { ...process.env, ...shell.env })
  if (program !== 'murmur') t.teardown(() => child.kill('SIGKILL'))
  const events = new EventEmitter()
  let text = ''
  let hasEnded = false
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', chunk => {
      text += chunk
      events.emit('printed')
    })
  const ended = child.closed.then(({ code }) => {
    hasEnded = true
    return { code, text }
  })
  const printed = async (pattern: RegExp) => {
    while (!pattern.test(text))
      if ('code' in (await Promise.race([once(events, 'printed'), ended]))) throw new Error(text)
    return pattern.exec(text)![1]!
  }
  return { child, text: () => text, hasEnded: () => hasEnded, ended, printed }
}
