import test from 'ava'
import { fileQuestions } from '../../../../src/web/peer/file-questions.ts'

async function asked(text: string, invitation: object, acceptsExposure = false): Promise<string[]> {
  const files = [new File([text], 'notes.txt')]
  const questions = await fileQuestions({ files, acceptsExposure }, invitation, new AbortController().signal)
  return questions.map(({ situation }) => situation)
}

test("a volunteer is asked about its files' details and a public run, until it agrees", async t => {
  const [invited, text] = [{ ticket: {} }, 'Hello\nMy PIN is 4711']
  t.deepEqual(await asked('Hello', invited), [])
  t.regex((await asked(text, invited)).join(), /1 password or PIN \(first: notes.txt, line 2\)/)
  const contacts = Array.from({ length: 301 }, (_, i) => `Write to user${i}@mail.org or call +1 202 456 ${1000 + i}.`)
  t.regex((await asked(contacts.join('\n'), invited)).join(), /301 e-mail addresses .* 301 phone numbers/)
  t.is((await asked(text, {})).length, 2)
  t.deepEqual(await asked(text, {}, true), [])
})
