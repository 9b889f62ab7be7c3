import type { ExecutionContext } from 'ava'
import { until } from '../support/until.ts'
import { type Block, commandsOf, isOutput, isRunnable } from './pages.ts'
import { SERVER, type Shell } from './run-script.ts'
import { openTerminal, patternOf, type Terminal } from './terminal.ts'
import { tinyArguments } from './tiny-arguments.ts'

const KEEP_RUNNING = ['start', 'join', 'serve']

/** Shorter than AVA's own limit against hanging, so that a failure can show what the terminals hold. */
const HANG_MS = 300_000

interface Window extends Terminal {
  words: string[]
  /** The number of characters that the page has shown or skipped. */
  read: number
  /** Whether the page has shown this command's error. */
  fails: boolean
}

/**
 * Follows a guide as its reader would, with a terminal for each command. Each block of output holds the reader up until
 * the command before it has printed those lines, or any terminal if it follows other output. A line `^C` interrupts that
 * command, and output that does not end with a line `...` is its last.
 */
export async function followExample(t: ExecutionContext, blocks: Block[], shell: Shell): Promise<void> {
  const windows: Window[] = []
  const first = (name: string): Window => windows.find(({ words }) => words[1] === name)!

  async function fill(word: string, words: string[]): Promise<string> {
    if (word === '<invitation>')
      return first('start').printed(words.includes('--stay') ? /'(.+)' --stay/ : /join '(.+)'/)
    return word.startsWith(SERVER) ? word.replace(SERVER, await first('serve').printed(/^(http:\S+)\n/m)) : word
  }

  async function type(written: string[]): Promise<void> {
    const [program = '', ...args] = await Promise.all(written.map(word => fill(word, written)))
    const words = [program, ...(program === 'murmur' ? tinyArguments(args, shell.cwd) : args)]
    const window = { ...openTerminal(t, words, shell), words, read: 0, fails: false }
    windows.push(window)
    if (KEEP_RUNNING.includes(args[0]!)) return
    const { code, text } = await window.ended
    if (code !== 0) throw new Error(`${written.join(' ')} ended with ${code}\n${text}`)
  }

  for (const [i, block] of blocks.entries()) {
    if (isRunnable(block)) for (const words of commandsOf(block.text)) await type(words)
    if (!isOutput(block)) continue
    await readOutput(block.text.trimEnd(), isRunnable(blocks[i - 1]!) ? windows.slice(-1) : windows)
  }
  for (const { child, words, ended, fails } of windows.toReversed()) {
    if (words[1] === 'serve' || words.includes('--stay')) child.kill('SIGINT')
    const { code, text } = await ended
    t.is(code !== 0, fails, text)
  }
}

async function readOutput(shown: string, windows: Window[]): Promise<void> {
  const [before = '', after] = shown.split('^C')
  const window = await windowWith(before, windows)
  if (after !== undefined) {
    window.child.kill('SIGINT')
    await windowWith(after, [window])
  }
  const last = shown.split('\n').at(-1)!
  window.fails = last.startsWith('murmur: ')
  if (last === '...') return
  await waitFor(window.hasEnded, `The command has not ended after:\n${shown}`, [window])
}

/** Waits for the newest terminal that prints these lines in order, after those that the page has shown of it. */
async function windowWith(shown: string, windows: Window[]): Promise<Window> {
  const patterns = shown
    .split('\n')
    .filter(line => line !== '' && line !== '...')
    .map(patternOf)
  const find = () => windows.findLast(window => endOf(patterns, window) !== undefined)
  await waitFor(() => find() !== undefined, `No terminal has printed:\n${shown}`, windows)
  const found = find()!
  found.read = endOf(patterns, found)!
  return found
}

function endOf(patterns: RegExp[], { text, read }: Window): number | undefined {
  let position = read
  for (const pattern of patterns) {
    const match = pattern.exec(text().slice(position))
    if (!match) return undefined
    position += match.index + match[0].length
  }
  return position
}

async function waitFor(condition: () => boolean, failure: string, windows: Window[]): Promise<void> {
  const hang = AbortSignal.timeout(HANG_MS)
  await until(async () => hang.aborted || condition())
  if (!condition()) throw new Error([failure, ...windows.map(({ text }) => text())].join('\n\n'))
}
