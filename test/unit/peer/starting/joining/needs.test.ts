import test from 'ava'
import { isErrorCode, MurmurError } from '../../../../../src/core/errors.ts'
import { joinerNeeds } from '../../../../../src/peer/starting/joining/needs.ts'
import { requireOwnFiles } from '../../../../../src/peer/starting/joining/own-files.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'

test('the default run needs no files', async t => {
  const specification = parseSpecification('')
  t.deepEqual(await joinerNeeds(specification), {
    data: { kind: 'text', tokenizer: 'bytes', files: [] },
    model: { kind: 'gpt', file: undefined, part: undefined },
    models: [],
    // 256 x 128 + 64 x 128 embeddings, 4 blocks of 198,272, 2 x 128 of the last norm. Muon keeps two vectors, but one for
    // the 4 x 196,608 values of the matrices between layers.
    parameters: { count: 834_304, fetchBytes: 4 * 834_304, memoryBytes: 16 * 834_304 - 4 * 786_432 },
  })
  t.notThrows(() => requireOwnFiles(specification, {}))
})

test('a joiner is told how large the teacher is', async t => {
  const specification = parseSpecification('teacher: {file: large.gguf, bytes: 98000000}')
  t.deepEqual((await joinerNeeds(specification)).models, [{ key: 'teacher', file: 'large.gguf', bytes: 98_000_000 }])
})

test('of a model in stages or slices, a joiner needs room for one of them', async t => {
  const whole = (await joinerNeeds(parseSpecification(''))).parameters!
  for (const cut of ['stages', 'slices']) {
    const { count, fetchBytes, memoryBytes } = (await joinerNeeds(parseSpecification(`${cut}: 2`))).parameters!
    t.true(count < 0.6 * whole.count && memoryBytes < 0.6 * whole.memoryBytes, `${count}, ${memoryBytes}`)
    t.is(fetchBytes, 4 * count)
  }
})

test('files that the run names must come from the user, who is not offered the text that ships with murmur', async t => {
  const specification = parseSpecification('data: {paths: [builtin:moby-dick, /etc/passwd]}')
  t.like(await joinerNeeds(specification), { data: { files: ['builtin:moby-dick', '/etc/passwd'] } })
  const error = t.throws(() => requireOwnFiles(specification, {}), { instanceOf: MurmurError })
  t.true(isErrorCode(error, 'CORPUS_MISSING'))
  t.regex(error.message, /--data .*\/etc\/passwd\)$/)
  t.notThrows(() => requireOwnFiles(specification, { data: ['builtin:moby-dick'] }))
})

test('the size of a model of images follows from its data', async t => {
  const specification = parseSpecification('model: {kind: cnn}\ndata: {kind: images, images: i, labels: l}')
  const { data, parameters } = await joinerNeeds(specification)
  t.deepEqual([data.kind, data.files, parameters], ['images', ['i', 'l'], undefined])
})
