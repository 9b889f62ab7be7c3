import { readFileSync } from 'node:fs'
import test from 'ava'
import { type Key, keyTree } from '../../../../src/core/settings/key-tree.ts'
import { commentedSpecification, exampleSpecification } from '../../../../src/run/specification/documents.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { specificationSchema } from '../../../../src/run/specification/schema.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'
import { specificationReference } from '../../../docs/specification-page.ts'

/** The settings of a file, and which of them later defaults may still change. */
function meaningOf(text: string) {
  const run = parseSpecification(text)
  return { ...run, choices: run.choices?.unset }
}

test('the commented file means exactly the defaults, and says every key of them', t => {
  const text = commentedSpecification()
  t.deepEqual(meaningOf(text), meaningOf(''))
  for (const key of keys(keyTree(specificationSchema))) t.regex(text, new RegExp(`^ *(# )?${key.name}:`, 'm'))
  t.true(text.split('\n').every(line => line.length <= 130))
})

test('derived defaults are shown, and follow changes of the file', t => {
  const text = commentedSpecification()
  t.regex(text, /^ {2}# learningRate: 0.0099 /m)
  const changed = text.replace('steps: 2000', 'steps: 300').replace('width: 128', 'width: 256')
  t.deepEqual(meaningOf(changed), meaningOf('steps: 300\nmodel: {width: 256}'))
})

test('uncommented, another variant is valid', t => {
  const lines = commentedSpecification().split('\n')
  const sgd = lines.findIndex(line => line.includes('# kind: sgd'))
  const optimizer = lines.indexOf('optimizer:')
  const changed = [
    ...lines.slice(0, optimizer + 1),
    ...lines.slice(sgd, lines.indexOf('', sgd)).map(line => line.replace('# ', '')),
    ...lines.slice(lines.indexOf('', sgd)),
  ]
  t.deepEqual(parseSpecification(changed.join('\n')).optimizer, {
    kind: 'sgd',
    learningRate: 0.1,
    momentum: 0.9,
    nesterov: false,
    weightDecay: 0,
  })
})

test('a file for each kind of model chooses it and the data it needs', t => {
  const kinds = ['gpt', 'llama', 'mlp', 'cnn', 'module'] as const
  const chosen = kinds.map(kind => parseSpecification(commentedSpecification(exampleSpecification(kind))))
  t.deepEqual(
    chosen.map(({ model, data }) => [model.kind, data.kind]),
    [
      ['gpt', 'text'],
      ['llama', 'text'],
      ['mlp', 'images'],
      ['cnn', 'images'],
      ['module', 'text'],
    ],
  )
})

test('a file with other values means them, and names their defaults', t => {
  const overrides = [
    { key: 'optimizer.learningRate', value: '0.002', from: '' },
    { key: 'averaging.algorithm', value: 'diloco', from: '' },
    { key: 'data.partition', value: 'dirichlet', from: '' },
  ]
  const specification = exampleSpecification('gpt', overrides)
  const text = commentedSpecification(specification)
  t.deepEqual(withoutChoices(parseSpecification(text)), withoutChoices(specification))
  t.like(specification, { optimizer: { learningRate: 0.002 }, averaging: { algorithm: 'diloco' } })
  t.true(text.includes('learningRate: 0.002 # default: 0.0099'))
})

test('every key is documented', t => {
  for (const key of keys(keyTree(specificationSchema))) t.true(key.description.length > 5, key.name)
})

test('docs/reference/run-specification.md is up to date', t => {
  const page = readFileSync(new URL('../../../../docs/reference/run-specification.md', import.meta.url), 'utf8')
  const command = `node -e 'import("./test/docs/specification-page.ts").then(d => require("fs").writeFileSync("docs/reference/run-specification.md", d.specificationReference()))'`
  t.is(page, specificationReference(), `Write it again: ${command}`)
})

function keys(key: Key): Key[] {
  return key.variants.flatMap(variant => variant.keys).flatMap(child => [child, ...keys(child)])
}
