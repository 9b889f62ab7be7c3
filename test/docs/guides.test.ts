import test from 'ava'
import { guides, read } from './pages.ts'

const MOST_WORDS = 1200

/** A title, at most one paragraph, and a block of commands. The PyTorch guide's command is its loop. */
const OPENING = /^# .+\n\n(?:(?:<!--.*-->\n)?((?:[^#`<|\n].*\n)+)\n)?(?:<!--.*-->\n)*```(?:bash|python)\n/

/** As `wc -w` counts them. */
const wordsOf = (page: string): number => read(page).match(/\S+/g)?.length ?? 0

function beginsWithCommand(page: string): boolean {
  const opening = OPENING.exec(read(page))
  return opening !== null && !/[.?!]\s+\S/.test(opening[1] ?? '')
}

test(`a guide has at most ${MOST_WORDS} words`, t => {
  t.not(guides.length, 0)
  t.deepEqual(
    guides.filter(page => wordsOf(page) > MOST_WORDS),
    [],
    'Move sections to docs/reference or docs/internals.',
  )
})

test('a guide begins with its command, after at most one sentence', t => {
  t.deepEqual(
    guides.filter(page => !beginsWithCommand(page)),
    [],
  )
})
