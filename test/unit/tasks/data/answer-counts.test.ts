import test from 'ava'
import { findTextFiles } from '../../../../src/compute/data/text-input.ts'
import { countAnswers } from '../../../../src/tasks/data/answer-counts.ts'
import { fileWith } from '../../../support/data-files.ts'

async function counted(rows: readonly string[]): ReturnType<typeof countAnswers> {
  const paths = [fileWith('a.csv', ['prompt,completion', ...rows].join('\n'))]
  return await countAnswers((await findTextFiles({ paths, directory: '.' }, {})).files, {})
}

const answering = (answers: string): string[] => answers.split('|').map((answer, i) => `${i},${answer}`)

test('a small set of answers is counted, and other spellings of one are named', async t => {
  const { answers, warnings } = await counted(answering(`Billing|biling|${'billing|'.repeat(5)}travel`))
  t.like(answers, [{ text: 'billing', count: 5 }])
  t.regex(warnings.join(), /: "billing" \(5\), "Billing" \(1\), "biling" \(1\)$/)
  t.deepEqual(await counted(answering('A+|A-|1|-1|1.5|15|class a|class b|C|C++')), { warnings: [] })
})

test('different answers to one prompt are named', async t => {
  const { warnings } = await counted(['a,yes', 'b,no', 'b,no', 'a,no', 'a,no'])
  t.regex(warnings.join(), /^Found different answers to 1 prompt .*line 5 has "no", an earlier record "yes"\)$/)
})
