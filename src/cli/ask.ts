import { createInterface } from 'node:readline/promises'
import { MurmurError } from '../core/errors.ts'
import { type Question, questionOf } from '../core/question.ts'
import { withoutControls } from './output.ts'

export interface Terminal {
  input: NodeJS.ReadableStream
  output: NodeJS.WritableStream
}

/** Returns the terminal at which somebody can answer, if the process has one. */
export function terminalOf({ stdin, stderr }: NodeJS.Process): Terminal | undefined {
  return stderr.isTTY && stdin.isTTY ? { input: stdin, output: stderr } : undefined
}

/**
 * Runs a command. If it stops with a question to which the user says yes, runs it again with the question's flag.
 * @throws MurmurError `CANCELLED` after any other answer; without a terminal, `ANSWER_NEEDED`
 */
export async function withAnswers(
  command: (args: readonly string[]) => Promise<unknown>,
  args: readonly string[],
  terminal: Terminal | undefined,
): Promise<void> {
  try {
    await command(args)
  } catch (error) {
    const asked = questionOf(error)
    if (!asked || !terminal || args.includes(asked.flag)) throw error
    if (!(await agrees(asked, terminal))) throw new MurmurError({ code: 'CANCELLED', message: 'Nothing was trained' })
    // What follows `--` is no flag.
    const end = args.includes('--') ? args.indexOf('--') : args.length
    await withAnswers(command, args.toSpliced(end, 0, asked.flag), terminal)
  }
}

async function agrees({ situation, question }: Question, terminal: Terminal): Promise<boolean> {
  // The terminal's own line editing suffices, and leaves Ctrl-C its usual effect.
  using lines = createInterface({ input: terminal.input, terminal: false })
  terminal.output.write(withoutControls(`${situation}\n${question} [y/N] `))
  for await (const line of lines) return /^y(es)?$/i.test(line.trim())
  return false
}
