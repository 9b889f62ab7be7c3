import { createInterface } from 'node:readline/promises'
import { MurmurError } from '../../core/errors.ts'
import { type Question, questionsOf } from '../../core/question.ts'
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
 * Runs a command. If it stops with a question, runs it again with the flag that the user's answer stands for.
 * @throws MurmurError `CANCELLED` if the answer stands for no flag; without a terminal, `ANSWER_NEEDED`
 */
export async function withAnswers(
  command: (args: readonly string[]) => Promise<unknown>,
  args: readonly string[],
  terminal: Terminal | undefined,
): Promise<void> {
  const answered = new Set<string>()
  for (let given = args; ; ) {
    try {
      await command(given)
      return
    } catch (error) {
      const asked = questionsOf(error)
      // A question that its own flag does not settle would be asked for ever.
      if (asked.length === 0 || !terminal || asked.some(({ flag }) => answered.has(flag))) throw error
      for (const { flag } of asked) answered.add(flag)
      const words = (await chosenFlags(asked, terminal)).flatMap(wordsOf)
      // What follows `--` is no flag.
      given = given.toSpliced(given.includes('--') ? given.indexOf('--') : given.length, 0, ...words)
    }
  }
}

function wordsOf(flag: string): string[] {
  const space = flag.indexOf(' ')
  return space < 0 ? [flag] : [flag.slice(0, space), flag.slice(space + 1)]
}

/** Returns the flag that the user chooses for each question. @throws MurmurError `CANCELLED` */
async function chosenFlags(questions: readonly Question[], { input, output }: Terminal): Promise<string[]> {
  // The terminal's own line editing suffices, and leaves Ctrl-C its usual effect.
  using reader = createInterface({ input, terminal: false })
  const lines = reader[Symbol.asyncIterator]()
  const flags: string[] = []
  for (const asked of questions) {
    const flag = await chosenFlag(asked, lines, output)
    if (!flag) throw new MurmurError({ code: 'CANCELLED', message: 'Nothing was trained' })
    flags.push(flag)
  }
  return flags
}

/** A question with two ways on has no default, since either may be risky. */
async function chosenFlag(
  { situation, question, flag, otherwise }: Question,
  lines: AsyncIterator<string>,
  output: Terminal['output'],
): Promise<string | undefined> {
  output.write(withoutControls(`${situation}\n${question} ${otherwise ? '[y/n]' : '[y/N]'} `))
  for (let line = await lines.next(); !line.done; line = await lines.next()) {
    if (/^y(es)?$/i.test(line.value.trim())) return flag
    if (!otherwise || /^no?$/i.test(line.value.trim())) return otherwise
    output.write('Type y or n, or press Ctrl-C to stop. ')
  }
  return undefined
}

/** What was pasted at each terminal. A command is repeated after every question, and must not ask for it again. */
const pasted = new WeakMap<Terminal['input'], string>()

/**
 * Asks for an invitation, which then stands neither in the arguments of a launcher such as `npx` nor in the shell's
 * history. @returns undefined without a terminal or an answer
 */
export async function askInvitation(terminal: Terminal | undefined): Promise<string | undefined> {
  if (!terminal) return undefined
  const { input, output } = terminal
  if (pasted.has(input)) return pasted.get(input)
  using lines = createInterface({ input, terminal: false })
  output.write('Paste the invitation: ')
  for await (const line of lines) {
    if (line.trim()) pasted.set(input, line)
    break
  }
  return pasted.get(input)
}
