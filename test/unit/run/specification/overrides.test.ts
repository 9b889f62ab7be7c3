import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { droppedSettings, type Override } from '../../../../src/run/specification/overrides.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'

const set = (text: string): Override => {
  const [key, ...value] = text.split('=')
  return { key: key!, value: value.join('='), from: `--set ${text}` }
}

/** A file with overrides, and the file that means the same. */
const same: [yaml: string, overrides: string[], as: string][] = [
  ['', ['optimizer.learningRate=0.004'], 'optimizer: {learningRate: 0.004}'],
  ['steps: 5\nbatch: 2', ['steps=6', 'steps=7'], 'steps: 7\nbatch: 2'],
  ['optimizer: {learningRate: 1}', ['optimizer.kind=muon'], 'optimizer: {learningRate: 1}'],
  ['', ['model.width=256'], 'model: {width: 256}'],
  ['optimizer: {learningRate: 1}', ['optimizer.kind=sgd'], 'optimizer: {kind: sgd}'],
  ['averaging: {every: 5}', ['averaging.algorithm=none'], 'averaging: {algorithm: none}'],
  ['averaging: {algorithm: diloco, every: 5}', ['averaging.every=6'], 'averaging: {algorithm: diloco, every: 6}'],
  ['averaging: {secure: true}', ['averaging.algorithm=all-reduce'], 'averaging: {algorithm: all-reduce, secure: true}'],
  [
    'averaging: {secure: true}',
    ['averaging.algorithm=moshpit', 'averaging.secure=false'],
    'averaging: {algorithm: moshpit, secure: false}',
  ],
  ['data: {tokenizer: {file: t.json}}', ['data.tokenizer=gpt2'], 'data: {tokenizer: gpt2}'],
  ['', ['data.tokenizer.file=t.json'], 'data: {tokenizer: {file: t.json}}'],
  ['', ['model.module=./m.ts'], 'model: {module: ./m.ts}'],
  ['', ['data.paths=[a, b]'], 'data: {paths: [a, b]}'],
  [
    'data: {kind: images, images: a}',
    ['data.labels=b', 'model.kind=cnn'],
    'data: {kind: images, images: a, labels: b}\nmodel: {kind: cnn}',
  ],
  ['steps: 300', ['tokens=1.5M'], 'tokens: 1500000'],
  ['tokens: 20M', ['steps=300'], 'steps: 300'],
  ['tokens: 20M', ['batch=2'], '{tokens: 20000000, batch: 2}'],
]

for (const [yaml, overrides, as] of same) {
  test(`${JSON.stringify(yaml)} with ${overrides.join(' ')}`, t => {
    const found = parseSpecification(yaml, { overrides: overrides.map(set) })
    t.deepEqual(withoutChoices(found), withoutChoices(parseSpecification(as)))
  })
}

const orders = <T>(items: T[]): T[][] =>
  items.length < 2 ? [items] : items.flatMap((item, i) => orders(items.toSpliced(i, 1)).map(rest => [item, ...rest]))

for (const [overrides, as] of [
  [['averaging.every=7', 'averaging.algorithm=diloco'], 'averaging: {algorithm: diloco, every: 7}'],
  [['optimizer.learningRate=0.3', 'optimizer.kind=sgd'], 'optimizer: {kind: sgd, learningRate: 0.3}'],
  [
    ['averaging.rank=2', 'averaging.compressor=powersgd', 'averaging.algorithm=all-reduce'],
    'averaging: {algorithm: all-reduce, compressor: powersgd, rank: 2}',
  ],
  [
    ['averaging.staleness.bound=3', 'averaging.staleness.policy=bounded', 'averaging.algorithm=fragments'],
    'averaging: {algorithm: fragments, staleness: {policy: bounded, bound: 3}}',
  ],
] as const) {
  test(`every order of ${overrides.join(' ')} means the same`, t => {
    for (const order of orders([...overrides]))
      t.deepEqual(parseSpecification('', { overrides: order.map(set) }), parseSpecification(as), order.join(' '))
  })
}

test("another kind discards a command's own settings, as it does a file's", t => {
  const overrides = [{ ...set('optimizer.learningRate=0.002'), isPreset: true }, set('optimizer.kind=sgd')]
  t.is(parseSpecification('', { overrides }).optimizer.learningRate, 0.1)
})

const wrong: [yaml: string, overrides: string[], message: RegExp][] = [
  ['', ['stepz=5'], /^--set stepz=5: Unknown key `stepz`, .* did you mean `steps`\?/],
  ['steps: 3', ['seed=1', 'steps=0'], /^--set steps=0: Expected `steps` to be an integer >= 1 .*, got 0$/],
  [
    'tokens: 5M',
    ['tokens=5 apples'],
    /^--set tokens=5 apples: Expected `tokens` to be an integer >= 1 .*, got "5 apples"$/,
  ],
  ['', ['name='], /^--set name=: Expected `name` .*, got ""$/],
  ['', ['data.paths=[a'], /^--set data\.paths=\[a:1:\d+: Not YAML/],
  [
    '',
    ['seed=1', 'heartbeat.interval=9'],
    /^--set heartbeat\.interval=9: Expected `heartbeat\.timeout` to be at least twice/,
  ],
  ['', ['model.kind=cnn'], /^--set model\.kind=cnn: Expected `data\.kind` to be images/],
  ['base: m\nadapter: {rank: 0}', [], /^run\.yaml:2:17: Expected `adapter\.rank` /],
  ['adapter:\n  rank: 0', ['base=m', 'seed=1'], /^run\.yaml:2:9: Expected `adapter\.rank` /],
  ['base: m\nmodel: {rank: 0}', [], /^run\.yaml:2:15: Expected `model\.rank` /],
  ['base: m', ['seed=1', 'adapter.rank=0'], /^--set adapter\.rank=0: Expected `adapter\.rank` /],
  ['stepz: 5', ['seed=1'], /^run\.yaml:1:1: Unknown key `stepz`/],
  ['data: {kind: images}', ['seed=1'], /^run\.yaml:1:1: Expected `data\.images` to be .*, got nothing/],
  ['[1]', ['seed=1'], /^run\.yaml:1:1: Expected the specification to be a mapping of keys, got a list of 1$/],
]

for (const [yaml, overrides, message] of wrong) {
  test(`refused: ${JSON.stringify(yaml)} with ${overrides.join(' ')}`, t => {
    const error = t.throws(() => parseSpecification(yaml, { overrides: overrides.map(set) }), {
      instanceOf: MurmurError,
    })
    t.is(error.code, 'SPECIFICATION_INVALID')
    t.regex(error.message, message)
  })
}

test("an algorithm without masks cannot replace a file's secure aggregation", t => {
  const overrides = [set('averaging.algorithm=sparse')]
  t.throws(() => parseSpecification('averaging: {secure: true}', { overrides }), {
    message: /^The file's averaging.secure: /,
  })
})

const discarding: [file: object, overrides: string[], discarded?: string][] = [
  [{}, ['averaging.timeout=60', 'averaging.algorithm=sparse'], 'averaging.timeout'],
  [{ averaging: { every: 5, timeout: 60 } }, ['averaging.algorithm=sparse', 'averaging.every=5'], 'averaging.timeout'],
  [{ optimizer: { learningRate: 1 } }, ['seed=1', 'optimizer={kind: sgd}'], 'optimizer.learningRate'],
  [{}, ['averaging.algorithm=sparse', 'averaging.timeout=60']],
  [{}, ['averaging.timeout=60', 'averaging.algorithm=pairwise']],
  [{}, ['averaging.every=6', 'averaging.algorithm=sparse']],
  [{ averaging: { algorithm: 'diloco', every: 5 } }, ['averaging.algorithm=none']],
  [{ steps: 5, optimizer: { learningRate: 1 } }, ['tokens=1M', 'averaging.algorithm=none']],
]

for (const [file, overrides, discarded] of discarding) {
  test(`${JSON.stringify(file)} with ${overrides.join(' ')} discards ${discarded ?? 'nothing'}`, t => {
    const text = droppedSettings(file, overrides.map(set))?.message
    t.is(text && / discards (.*)\. To keep/.exec(text)![1], discarded)
  })
}
