import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { root } from './pages.ts'
import type { Shell } from './run-script.ts'

/** A command as its reader sees it, with standard output and error in one text. */
export interface Terminal {
  child: ChildProcess
  /** What it has printed so far. */
  text(): string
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

export function openTerminal(t: ExecutionContext, [program = '', ...args]: string[], { cwd, env }: Shell): Terminal {
  const options = { cwd, env: { ...process.env, ...env } }
  const child =
    program === 'murmur'
      ? spawn(process.execPath, [join(root, 'bin/murmur.js'), ...args], options)
      : spawn(program, program === 'curl' ? ['--silent', '--fail', '--noproxy', '*', ...args] : args, options)
  t.teardown(() => void child.kill('SIGKILL'))
  let text = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', chunk => {
      text += chunk
      child.emit('printed')
    })
  const ended = once(child, 'close').then(([code]) => ({ code, text }))
  const printed = async (pattern: RegExp) => {
    while (!pattern.test(text))
      if ('code' in (await Promise.race([once(child, 'printed'), ended]))) throw new Error(text)
    return pattern.exec(text)![1]!
  }
  return { child, text: () => text, ended, printed }
}
