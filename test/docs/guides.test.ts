// Tier: quick, because it only reads the manual.
import test from 'ava'
import { type Block, commandsOf, guides, isOutput, isRunnable, isWorkedExample, read, snippetsOf } from './pages.ts'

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

/** What run-script.ts and worked-example.ts can start, and fill in. */
const PROGRAMS = { script: ['murmur', 'curl'], example: ['murmur', 'curl', 'cp', 'mkdir'] }
const UNKNOWN_PLACEHOLDER = /<(?!invitation>|bootstrap>)/

/** Whether commands.test.ts, the tutorial's test or python/tests/test_guides.py runs this part of a guide. */
function isRun(snippet: Block, page: string): boolean {
  const { language, text, marks } = snippet
  if (marks.ci || marks.run === 'node' || language === 'python') return true
  if (isOutput(snippet)) return !/^(\w+=\S+ |npx )?murmur /m.test(text)
  const { file } = marks
  if (file)
    return snippetsOf(page).some(
      other => (isRunnable(other) || other.marks.file) && other.text !== text && other.text.includes(file),
    )
  const programs = isWorkedExample(page) ? PROGRAMS.example : PROGRAMS.script
  return (
    isRunnable(snippet) &&
    !UNKNOWN_PLACEHOLDER.test(text) &&
    commandsOf(text).every(([program = '']) => programs.includes(program))
  )
}

test('every block and inline command of a guide is run, or marked with the reason why not', t => {
  t.deepEqual(
    guides.flatMap(page =>
      snippetsOf(page)
        .filter(snippet => !snippet.marks['not-run'] && !isRun(snippet, page))
        .map(({ text }) => `${page}: ${text.split('\n')[0]}`),
    ),
    [],
    'Write a whole murmur command, or put <!-- not-run: reason --> above the block, paragraph, list or table.',
  )
})
