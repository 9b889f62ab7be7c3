import { PassThrough, Readable } from 'node:stream'
import test from 'ava'
import { withAnswers } from '../../../../src/cli/terminal/ask.ts'
import { answerNeeded, type Question } from '../../../../src/core/question.ts'

const question = { situation: 'The text has changed.', question: 'Train on?', flag: '--migrate' }

const choice = { ...question, flag: '--round 2', otherwise: '--directory my runs' }

function scene(typed: string, asked: Question = question, ...more: Question[]) {
  const calls: string[] = []
  const output = new PassThrough({ encoding: 'utf8' })
  const command = async (args: readonly string[]) => {
    if (calls.push(args.join('|')) === 1) throw answerNeeded(asked, ...more)
  }
  return { calls, command, output, terminal: { input: Readable.from([typed]), output } }
}

test('yes repeats the command with the flag, in front of the operands', async t => {
  const { calls, command, output, terminal } = scene('Yes\r\n')
  await withAnswers(command, ['start', '--', 'run.yaml'], terminal)
  t.deepEqual(calls, ['start|--|run.yaml', 'start|--migrate|--|run.yaml'])
  t.is(output.read(), 'The text has changed.\nTrain on? [y/N] ')
})

test('all open questions are asked before the command is repeated', async t => {
  const { calls, command, terminal } = scene('y\nn\n', question, choice)
  await withAnswers(command, ['start'], terminal)
  t.deepEqual(calls, ['start', 'start|--migrate|--directory|my runs'])
})

test('any other answer, or none, cancels the command', async t => {
  for (const typed of ['n\n', '\n', 'yesterday\n', '']) {
    const { calls, command, terminal } = scene(typed)
    await t.throwsAsync(withAnswers(command, ['start'], terminal), { code: 'CANCELLED' })
    t.is(calls.length, 1)
  }
})

test('without a terminal, one line names the flag', async t => {
  await t.throwsAsync(withAnswers(scene('').command, ['start'], undefined), {
    code: 'ANSWER_NEEDED',
    message: 'The text has changed. Train on? If so, add --migrate',
  })
})

test('of two ways on, only a typed yes or no chooses one, whose value is an argument of its own', async t => {
  for (const [typed, repeated] of [
    ['y\n', 'start|--round|2'],
    ['\nnever\nNo\n', 'start|--directory|my runs'],
  ] as const) {
    const { calls, command, terminal } = scene(typed, choice)
    await withAnswers(command, ['start'], terminal)
    t.deepEqual(calls, ['start', repeated])
  }
  for (const typed of ['', '\n']) {
    const { command, terminal } = scene(typed, choice)
    await t.throwsAsync(withAnswers(command, ['start'], terminal), { code: 'CANCELLED' })
  }
  t.regex(answerNeeded(choice).message, /\? If so, add --round 2; if not, add --directory my runs$/)
})
