import test from 'ava'
import * as fc from 'fast-check'
import * as z from 'zod'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { answerGrammar } from '../../../../src/compute/grammar/answer-grammar.ts'
import { ConstrainedDecoding } from '../../../../src/compute/grammar/constrained-decoding.ts'
import { numberGrammar } from '../../../../src/compute/grammar/number-grammar.ts'
import { type JsonSchema, pydanticSchemas, violations, zodSchemas } from '../../../support/json-schemas.ts'
import { LogitsGenerator } from '../../../support/logits-generator.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const shared = new ConstrainedDecoding(virtualClock())
test.after.always(() => shared.close())

async function sample(schema: unknown, { seed = 0, text = '', decoding = shared } = {}): Promise<string> {
  const model = { tokenizer: byteTokenizer, ends: [], generator: Object.assign(new LogitsGenerator(10_000), { text }) }
  const init = { prompt: [1], count: 9999, seed, temperature: 1 }
  const tokens = decoding.generate(model, { content: { schema, field: 'f' } }, init, new AbortController().signal)
  return byteTokenizer.decode(await Array.fromAsync(tokens, ({ token }) => token))
}

const awkward = z.object({
  'a"\\\né😀\u0001': z.literal(['"\\\n', 1.5, null]),
  maybe: z.string().length(2).optional(),
  tuple: z.tuple([z.boolean(), z.null()], z.int().negative()),
  record: z.record(z.enum(['a', 'b']), z.number().gt(0.5).lt(2.25)),
  prefixed: z.string().startsWith('a"').max(6),
  any: z.unknown(),
})
const FORMATS = ['date', 'time', 'date-time', 'duration', 'email', 'hostname', 'uri', 'ipv4', 'ipv6', 'uuid']
const PATTERNS = ['^.\\S[^x]\\W$', 'a|^b$', '^[а-яé]{2,}\\p{Lu}$', '^(a|)+["\\n]\\\\$', '^[\\]^-]x{0}$']

test.serial('random walks through a grammar are valid by an independent validator', async t => {
  const schemas: JsonSchema[] = [
    ...[...Object.values(zodSchemas), awkward].map(each => z.toJSONSchema(each)),
    z.toJSONSchema(awkward, { target: 'draft-7' }),
    ...Object.values(pydanticSchemas),
    ...FORMATS.map(format => ({ type: 'string', format })),
    ...PATTERNS.map(pattern => ({ type: 'string', pattern })),
    { type: 'string', minLength: 70, maxLength: 71 },
    { type: 'array', items: { type: 'null' }, minItems: 130, maxItems: 131 },
    { type: ['string', 'null'], enum: ['a', 1, null] },
    { allOf: [{ type: 'integer', minimum: 3 }, { maximum: 5 }] },
    { type: 'object', properties: { a: {}, b: false }, anyOf: [{ required: ['a'] }, { required: ['c'] }] },
  ]
  for (const schema of schemas) {
    for (let seed = 0; seed < 6; seed++)
      t.is(violations(schema, await sample(schema, { seed })), '', JSON.stringify(schema))
  }
})

test.serial('random enums and patterns admit nothing else', async t => {
  const word = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 4 })
  const atom = fc.constantFrom('a', 'b', '[ab]', '[éü]', '(ab|cb|ac)', '(a*ab)', '(a|)', '(b?c*)')
  const term = fc.tuple(atom, fc.constantFrom('', '', '?', '*', '+', '{2}', '{1,3}', '{1,200}'))
  const schemas = fc.oneof(
    fc.uniqueArray(word, { minLength: 6 }).map(words => ({ enum: words })),
    fc.array(term, { maxLength: 3 }).map(terms => ({ type: 'string', pattern: `^${terms.flat().join('')}$` })),
  )
  for (const schema of await fc.sample<JsonSchema>(schemas, { numRuns: 80, seed: 1 })) {
    for (let seed = 0; seed < 8; seed++) t.is(violations(schema, await sample(schema, { seed })), '')
  }
})

test.serial('valid answers pass unchanged, and their invalid neighbours do not', async t => {
  const quoted = (length: number): string => `"${'é'.repeat(length - 1)}\\n"`
  const cases: [JsonSchema, string, string][] = [
    [{ maxLength: 100 }, quoted(100), quoted(101)],
    [{ maxLength: 64 }, quoted(64), quoted(65)],
    [{ maxLength: 3 }, '"日😀한"', '"\t"'],
    [{ maxItems: 200 }, `[${Array(200).fill(1)}]`, `[${Array(201).fill(1)}]`],
    [{ maximum: 90 }, '-0.25', '90.5'],
    [{ format: 'date' }, '"2024-02-29"', '"2023-02-29"'],
    [{ pattern: '^[а-я]+.$' }, '"ария日"', '"Ария日"'],
    [{ properties: { a: {}, b: {}, c: {} }, required: ['b'] }, '{"b":1, "c": {"d": []}}', '{"a": 1}'],
  ]
  for (const [schema, valid, invalid] of cases) {
    t.is(await sample(schema, { text: valid }), valid)
    t.not(await sample(schema, { text: invalid }), invalid)
  }
})

test('a bounded number is accepted exactly if it is in range', async t => {
  const hundredths = fc.integer({ min: -200_000, max: 200_000 })
  const property = fc.property(hundredths, fc.integer({ min: 1, max: 99_999 }), hundredths, (low, width, other) => {
    const grammar = numberGrammar('number', { exclusiveMinimum: low / 100, maximum: (low + width) / 100 })
    const accepted = new RegExp(`^${grammar.replaceAll(/[" ]|empty\d+/g, '').replaceAll('.', '\\.')}$`)
    return [low, low + 1, low + width, low + width + 1, 0, other].every(
      n => accepted.test(String(n / 100)) === (n > low && n <= low + width),
    )
  })
  await t.notThrowsAsync(async () => await fc.assert(property))
})

test('what cannot be enforced is refused by name and place', t => {
  const cases: [unknown, RegExp][] = [
    [{ properties: { a: { items: { multipleOf: 2 } } } }, /at #\/properties\/a\/items: `multipleOf`/],
    [{ uniqueItems: true }, /`uniqueItems`/],
    [{ type: 'text' }, /`type` is invalid/],
    [{ format: 'iban' }, /"iban"/],
    [{ pattern: '(?!a)b' }, /\(\?!a\)/],
    [{ pattern: '(' }, /`pattern` is invalid/],
    [{ pattern: '^a+b+$', maxLength: 5 }, /`maxLength`/],
    [{ $ref: '#' }, /circle/],
    [{ $ref: 'other.json' }, /points to nothing/],
    [{ oneOf: [{ type: 'integer' }, { type: 'number' }] }, /`oneOf`/],
    [{ allOf: [{ properties: { a: {} } }, { additionalProperties: false }] }, /conflicts/],
    [{ type: 'integer', minimum: 0.2, maximum: 0.8 }, /no integer/],
    [{ enum: ['a'], minLength: 2 }, /`minLength` beside/],
    ['object', /expected a schema/],
  ]
  for (const [schema, message] of cases)
    t.throws(() => answerGrammar({ content: { schema, field: 'f' } }), { code: 'USAGE', message })
})

test('a schema that takes forever delays nobody else, and is refused at its deadline', async t => {
  const clock = virtualClock()
  const decoding = new ConstrainedDecoding(clock)
  t.teardown(() => decoding.close())
  const $defs = Array.from({ length: 12 }, (_, i) =>
    i === 0 ? {} : { allOf: Array(20).fill({ $ref: `#/$defs/${i - 1}` }) },
  )
  const refused = t.throwsAsync(sample({ $defs, $ref: '#/$defs/11' }, { decoding }), {
    code: 'USAGE',
    message: /too complex/,
  })
  t.is(await sample({ const: 1 }, { decoding }), '1')
  await clock.advance(30_000)
  await refused
  t.is(await sample({ const: 2 }, { decoding }), '2')
})
