import { PassThrough, Readable } from 'node:stream'
import test from 'ava'
import { withAnswers } from '../../../src/cli/ask.ts'
import { answerNeeded } from '../../../src/core/question.ts'

const question = { situation: 'The text has changed.', question: 'Train on?', flag: '--migrate' }

function scene(typed: string) {
  const calls: string[] = []
  const output = new PassThrough({ encoding: 'utf8' })
  const command = async (args: readonly string[]) => {
    calls.push(args.join(' '))
    if (!args.includes('--migrate')) throw answerNeeded(question)
  }
  return { calls, command, output, terminal: { input: Readable.from([typed]), output } }
}

test('yes repeats the command with the flag, in front of the operands', async t => {
  const { calls, command, output, terminal } = scene('Yes\r\n')
  await withAnswers(command, ['start', '--', 'run.yaml'], terminal)
  t.deepEqual(calls, ['start -- run.yaml', 'start --migrate -- run.yaml'])
  t.is(output.read(), 'The text has changed.\nTrain on? [y/N] ')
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
