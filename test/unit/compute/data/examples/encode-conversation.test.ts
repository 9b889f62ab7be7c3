import test from 'ava'
import { jinjaChat } from '../../../../../src/compute/data/chat/jinja-chat.ts'
import { sequencesOf } from '../../../../../src/compute/data/examples/example.ts'
import { examplesIn } from '../../../../../src/compute/data/examples/example-batch.ts'
import type { OpenData, OpenDataInit } from '../../../../../src/compute/data/open-data.ts'
import type { TextConfig } from '../../../../../src/compute/data/text-data.ts'
import { byteTokenizer as tokenizer } from '../../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import type { Batch } from '../../../../../src/compute/engine/engine.ts'
import { trainedChat } from '../../../../../src/run/adapters/trained-chat.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { chatConstraint } from '../../../../../src/serve/protocol/constraint-fields.ts'
import { fileWith, jsonl, openFiles } from '../../../../support/data-files.ts'
import { formatOf, OWN_CALLS, SWITCHED, templateWith } from '../../../../support/small-templates.ts'

/** For each example, its sequences, with the trained bytes between « and ». */
const shown = (batch: Batch): string[][] =>
  examplesIn(batch).map(example =>
    sequencesOf(example).map(({ tokens, trained }) =>
      tokens
        .map((token, i) => {
          const [opens, closes] = [i - 1, i + 1].map(at => trained[i] && !trained[at])
          return `${opens ? '«' : ''}${String.fromCharCode(token)}${closes ? '»' : ''}`
        })
        .join(''),
    ),
  )

const trainedOn = ({ examples }: OpenData): string[][] =>
  shown(examples!.batch(Array.from({ length: examples!.count }, (_, i) => i))).sort()

/** Messages that alternate, beginning with the user's. An object has further keys of an answer. */
const chat = (...turns: (string | object)[]) => ({
  messages: turns.map((turn, i) => ({
    role: i % 2 ? 'assistant' : 'user',
    ...(typeof turn === 'string' ? { content: turn } : turn),
  })),
})
const thinking = (content: string, reasoning: string) => ({ content, reasoning_content: reasoning })
const file = (records: object[]): string => fileWith('a.jsonl', jsonl(records))

const open = (jinja: string, records: object[], init: Partial<OpenDataInit> = {}, settings: Partial<TextConfig> = {}) =>
  openFiles(file(records), settings, { format: formatOf(jinja), validationPaths: [file([chat('v', 'w')])], ...init })

const served = (jinja: string, { prompt }: OpenData) =>
  trainedChat({ tokenizer, begins: [], ends: [], chat: jinjaChat(jinja, {}) }, parseSpecification('{}'), prompt)

const TWO_THOUGHTS = chat('q', thinking('A', 'R'), 'r', thinking('B', 'S'))

test('reasoning turns thinking on for all examples and for serving, and later prompts drop it', async t => {
  const data = await open(SWITCHED, [chat('p', 'C'), TWO_THOUGHTS])
  t.deepEqual(trainedOn(data), [
    ['u:p$a:<think>«</think>C$»'],
    ['u:q$a:<think>«R</think>A$»', 'u:q$a:A$u:r$a:<think>«S</think>B$»'],
  ])
  t.deepEqual(data.validation.flatMap(shown), [['u:v$a:<think>«</think>w$»']])
  t.is(served(SWITCHED, data)([{ role: 'user', content: 'q' }]), 'u:q$a:<think>')
  t.deepEqual([data.warnings, data.lengths!.longest, data.lengths!.mostTrained], [[], 31, 11])
  t.deepEqual(trainedOn(await open(SWITCHED, [chat('p', 'C')])), [['u:p$a:<think></think>«C$»']])
})

test('the sequences of a conversation are held out and dealt to partitions together', async t => {
  const records = Array.from({ length: 10 }, (_, i) => chat(`${i}`, 'A', 'r', 'B', 's', 'C'))
  const data = await open(SWITCHED, records, { validationPaths: undefined, partition: { index: 0, count: 3 } })
  const examples = [data.validation.flatMap(shown), ...[0, 1, 2].map(index => trainedOn(data.partition!(index)))].flat()
  t.deepEqual(
    examples.map(sequences => sequences.map(text => text[2]).join('')).sort(),
    records.map((_, i) => `${i}`.repeat(3)),
  )
})

test('the advised context fits every sequence, also where the last is not the longest', async t => {
  const long = (length: number) => thinking('A', 'R'.repeat(length))
  const records = [chat('p', 'C'), chat('q', 'A', 'r', long(40), 's', long(80), 't', 'B')]
  const [warning] = (await open(SWITCHED, records, { context: 50 })).warnings!
  const context = Number(/model\.context=(\d+) would fit all/.exec(warning!)![1])
  t.deepEqual((await open(SWITCHED, records, { context })).warnings, [])
})

test('reasoning in a record that turns thinking off is refused, with advice that works', async t => {
  const record = { ...chat('q', thinking('A', 'R')), chat_template_kwargs: { enable_thinking: false } }
  const message = /line 1: an answer has reasoning.*Remove that switch.*--set data\.fields\.reasoning=none$/
  await t.throwsAsync(open(SWITCHED, [record]), { code: 'DATA_INVALID', message })
  t.deepEqual(trainedOn(await open(SWITCHED, [{ messages: record.messages }])), [['u:q$a:<think>«R</think>A$»']])
  const ignoring = await open(SWITCHED, [record], {}, { fields: { reasoning: 'none' } })
  t.deepEqual(trainedOn(ignoring), [['u:q$a:<think></think>«A$»']])
})

test('an answer ends as the template ends it, and shares a sequence wherever it can', async t => {
  for (const [jinja, sequences] of [
    // The last answer has another end token.
    [templateWith({ end: "{{ '#' if loop.last else '$' }}" }), ['u:q$a:«A$»u:r$a:«B#»']],
    // The prompt has a thought that finished answers lack.
    [templateWith({ opening: '<think></think>' }), ['u:q$a:<think></think>«A$»', 'u:q$a:A$u:r$a:<think></think>«B$»']],
    // The next message begins with the end token.
    [templateWith({ question: '$u:{{ m.content }}', end: '' }), ['$u:qa:«A$»u:ra:«B$»']],
    // There is no end token, so a server never sees the one that was generated.
    [templateWith({ question: 'u:{{ m.content }} ', end: ' ' }), ['u:q a:«A #»', 'u:q a:A u:r a:«B #»']],
    // The last question gets a text that a finished conversation lacks.
    [
      templateWith({ question: "u:{{ 'S' if loop.last else '' }}{{ m.content }}$" }),
      ['u:Sq$a:«A$»', 'u:q$a:A$u:Sr$a:«B$»'],
    ],
  ] as const)
    t.deepEqual(trainedOn(await open(jinja, [chat('q', 'A', 'r', 'B')])), [[...sequences]], jinja)
})

test('a template that cannot be trained rightly is refused by name', async t => {
  for (const [jinja, message] of [
    [templateWith({ opening: '!' }), /line 1: .*begins a finished answer otherwise than it prompts/],
    [templateWith({ answer: '$ {{ m.content }}' }), /line 1: .*puts the end token \$ inside an answer/],
    [templateWith({ answer: '' }), /leaves out the text of plain messages/],
    ['{% if %}', /cannot read the base's chat template/],
  ] as const)
    await t.throwsAsync(open(jinja, [chat('q', 'A')]), { message })
})

test('every spelling of an excluded answer is left out of the loss', async t => {
  for (const mark of [{ loss: 0 }, { loss: '0' }, { loss: false }, { train: 0 }, { training: 'no' }]) {
    const data = await open(templateWith({}), [chat('q', { content: 'A', ...mark }, 'r', { content: 'B', loss: 1 })])
    t.deepEqual([trainedOn(data), data.warnings], [[['u:q$a:A$u:r$a:«B$»']], []])
  }
})

test("a base's own syntax of calls is trained and exported, and the server says that it cannot parse it", async t => {
  const tools = [{ type: 'function', function: { name: 'f', description: 'd' } } as const]
  const values = '{"on": true, "list": [null, "a"], "price": 4.50}'
  const call = { content: 'Wait.', tool_calls: [{ function: { name: 'f', arguments: values } }] }
  const data = await open(OWN_CALLS, [{ tools, ...chat('q', call) }])
  t.deepEqual(trainedOn(data), [[`[d]u:q$a:«f(on=True list=[None, 'a'] price=4.50 )$»`]])
  t.regex(data.warnings!.join('\n'), /no place for the text beside a tool call.*\n.*own syntax.*cannot parse/)
  const exported = jinjaChat(served(OWN_CALLS, data).source!.jinja, {})
  t.is(exported([{ role: 'user', content: 'q' }], { tools }), '[d]u:q$a:')
  t.throws(() => chatConstraint({ tools }, exported), { message: /own syntax, which this server cannot parse/ })
  t.is(chatConstraint({ tools }, jinjaChat(OWN_CALLS, {})).constraint!.calls!.syntax.tag, '<tool_call>')
})
