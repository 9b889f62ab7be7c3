import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { folderWith } from '../support/data-files.ts'
import { blocksOf, commandsOf } from './pages.ts'
import { writeReaderFiles } from './reader-files.ts'
import { openTerminal } from './terminal.ts'
import { tinyArguments } from './tiny-arguments.ts'

const MOST_WORDS = 300

/** Counts as `wc -w` does, without the lines that report a step or a percentage. */
const wordsOf = (text: string): number => text.replace(/^step \d.*|^.*, \d+%( of .*)?$/gm, '').match(/\S+/g)!.length

test(`the tutorial's start and join print at most ${MOST_WORDS} words each, and report has the rest`, async t => {
  const blocks = blocksOf('docs/guides/tutorial.md').filter(({ marks }) => marks.ci === 'tutorial')
  const cwd = folderWith({})
  await writeReaderFiles(t, cwd, blocks.map(({ text }) => text).join('\n'))
  const env = { XDG_CACHE_HOME: join(cwd, 'cache'), HF_HUB_OFFLINE: '1' }
  const commands = blocks.map(({ text }) => commandsOf(text)[0]!.slice(1))
  const argumentsOf = (name: string): string[] => tinyArguments(commands.find(([first]) => first === name)!, cwd)
  const type = (args: string[]) => openTerminal(t, ['murmur', ...args], { cwd, env })

  // As in the tutorial, the report measures all validation examples. With fewer it would add a note.
  const founder = type([...argumentsOf('start'), '--steps', '16', '--set', 'evaluation.batches=8'])
  const invitation = await founder.printed(/ join '(.+)'/)
  // The joiner names no directory, so that it gets the default one beside the founder's.
  const args = argumentsOf('join').map(word => word.replace('<invitation>', invitation))
  const joiner = type(args.toSpliced(args.indexOf('-d'), 2))
  for (const { code, text } of await Promise.all([founder.ended, joiner.ended])) {
    t.is(code, 0, text)
    t.regex(text, /shared with lab-.*Before -> after.*Not compared with training alone/s)
    t.true(wordsOf(text) <= MOST_WORDS, `${wordsOf(text)} words:\n${text}`)
    t.log(`${wordsOf(text)} words`)
  }
  t.deepEqual(readdirSync(join(cwd, 'runs')).sort(), [`joined-${invitation.split('#')[1]!.slice(0, 6)}`, 'lab-a'])
  const { text } = await type(argumentsOf('report')).ended
  t.regex(text, /Not checked.*of the time in training steps.*ms of CPU/s)
})
