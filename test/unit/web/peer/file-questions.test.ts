import test from 'ava'
import { openData } from '../../../../src/compute/data/registry.ts'
import type { FileAnswers } from '../../../../src/web/api/page-protocol.ts'
import { fileQuestions } from '../../../../src/web/peer/file-questions.ts'
import { fileWith } from '../../../support/data-files.ts'

const invited = { ticket: {} }

async function asked(
  file: File,
  invitation: object = invited,
  answers: FileAnswers = {},
  data = {},
): Promise<string[]> {
  const settings = openData.settings.parse({ kind: 'text', ...data })
  const questions = await fileQuestions(
    { files: [file], ...answers },
    invitation,
    settings,
    new AbortController().signal,
  )
  return questions.map(({ situation }) => situation)
}

/** Node reads a file by its name, where a browser reads its content. */
const fileOf = (name: string, content: string | Buffer<ArrayBuffer>): File =>
  new File([content], fileWith(name, content))
const notes = (text: string): File => fileOf('notes.txt', text)
const records = (...lines: string[]): File => fileOf('notes.jsonl', lines.join('\n'))

test("a volunteer is asked about its files' details and a public run, until it has answered each", async t => {
  const file = notes('Hello\nMy PIN is 4711')
  t.deepEqual(await asked(notes('Hello')), [])
  t.regex((await asked(file)).join(), /1 password or PIN \(first: .*notes.txt, line 2\)/)
  const contacts = Array.from({ length: 301 }, (_, i) => `Write to user${i}@mail.org or call +1 202 456 ${1000 + i}.`)
  t.regex((await asked(notes(contacts.join('\n')))).join(), /301 e-mail addresses .* 301 phone numbers/)
  t.is((await asked(file, {})).length, 2)
  t.regex((await asked(file, {}, { acceptsExposure: true })).join(), /^[^,]*1 password or PIN/)
  for (const redacts of [true, false]) {
    t.regex((await asked(file, {}, { redacts })).join(), /^The run is public/)
    t.deepEqual(await asked(file, {}, { redacts, acceptsExposure: true }), [])
  }
})

test('details are found in the records that training reads, however the file spells them', async t => {
  const mail = String.raw`ann\u0040mail.org`
  for (const file of [
    records('{"text": "Hello"}', `{"text": "${mail}"}`),
    records('{"prompt": "Hello", "completion": "Hi"}', `{"prompt": "Who?", "completion": "${mail}"}`),
    fileOf('notes.txt', Buffer.from('\ufeffHello\nann@mail.org', 'utf16le')),
  ])
    t.regex((await asked(file)).join(), /1 e-mail address \(first: .*notes.\w+, line 2\)/)
  const signed = records('{"text": "Hello", "author": "ann@mail.org"}')
  t.deepEqual(await asked(signed), [])
  t.regex((await asked(signed, invited, {}, { fields: { text: 'author' } })).join(), /1 e-mail address/)
})
