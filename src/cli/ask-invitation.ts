import { createInterface } from 'node:readline/promises'
import type { Terminal } from './ask.ts'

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
