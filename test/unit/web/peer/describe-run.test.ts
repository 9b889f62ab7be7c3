import { readFile } from 'node:fs/promises'
import test from 'ava'
import { shippedTokenizer } from '../../../../src/compute/data/paths/shipped-files.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { describeRun, obstacleOf } from '../../../../src/web/peer/describe-run.ts'

const described = async (yaml: string) => {
  const specification = parseSpecification(yaml)
  return obstacleOf(specification)
}

test('a page takes part in the default run, and in others on text', async t => {
  t.is(await described('name: default'), undefined)
  t.is(await described('averaging: { algorithm: moshpit }'), undefined)
})

for (const [yaml, sentence] of [
  ['model: { module: model.js }', /custom model/],
  ['{ model: { kind: cnn }, data: { kind: images, images: a, labels: b } }', /images/],
  ['stages: 2', /split/],
  ['slices: 2', /split/],
  ['model: { kind: gpt, experts: 4 }', /experts/],
  ['averaging: { secure: true }', /secure aggregation/],
] as const) {
  test(`a page says before the button why it cannot take part: ${yaml}`, async t => {
    const obstacle = await described(yaml)
    t.regex(obstacle ?? '', sentence)
    t.regex(obstacle ?? '', /^[^.]+\.$/, 'one sentence')
  })
}

test('a model that is too large for the memory of a page is refused with both figures', async t => {
  const large = parseSpecification('model: { layers: 24, width: 2048, heads: 16, context: 1024 }')
  const { obstacle, memoryBytes } = await describeRun(large, undefined)
  t.true(memoryBytes > 1e10)
  t.regex(obstacle!, /needs \d+\.\d GB of memory, and .* about 1\.1 GB/)
})

test('a run with a vocabulary of its own is described by that', async t => {
  const [bytes, file] = ['bytes', '{ file: tokenizer.json }'].map(tokenizer =>
    parseSpecification(`data: { tokenizer: ${tokenizer} }`),
  )
  const [small, large] = [
    await describeRun(bytes!, undefined),
    await describeRun(file!, undefined, await readFile(shippedTokenizer)),
  ]
  t.is(large.obstacle, undefined)
  t.is(large.model.parameters - small.model.parameters, (2048 - 256) * 128)
  t.true(large.memoryBytes > small.memoryBytes)
})
