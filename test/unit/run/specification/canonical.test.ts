import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'

const files = [
  '',
  'model: {layers: 2}\nsteps: 30',
  'optimizer: {kind: sgd, momentum: 0}\naveraging: {staleness: {policy: polynomial}}',
  'model: {kind: mlp, hidden: []}\ndata: {kind: images, images: "ünï", labels: l}',
  'data: {partition: dirichlet}',
]

test('order, comments and spelled-out defaults do not change the run; every other thing does', t => {
  const id = (yaml: string) => runId(parseSpecification(yaml))
  t.is(
    id('steps: 30\nmodel: {heads: 2, layers: 2}'),
    id('# a run\nmodel:\n  layers: 2\n  heads: 2\nsteps: 30\nbatch: 8\n'),
  )
  t.is(id('averaging: {staleness: {}}'), id(''))
  t.is(id('data: {partition: dirichlet, alpha: 0.1}'), id('data: {partition: dirichlet}'))
  t.is(new Set([...files, 'seed: 1', 'name: other', 'averaging: {codec: float32}'].map(id)).size, files.length + 3)
  t.regex(id(''), /^[0-9a-f]{32}$/)
})

/** Written down, so that a change of a default or of a key is seen: peers of two versions would not find each other. */
const ids: [yaml: string, id: string][] = [
  ['', '06848faaeded88148e0cc7c4cb4f5fe5'],
  ['averaging: {algorithm: sparta}', '3225c09490bdbabd8007fc3308034a9d'],
  ['averaging: {algorithm: push-sum}', '39833bcec8ce7b052581b6639ccf902e'],
  ['averaging: {algorithm: fragments}', '28e8f1525bfb361ba702ca7a23352a14'],
  ['averaging: {algorithm: easgd}', 'dc6eaabdbf83d65bae58b580f28d62ef'],
  ['averaging: {algorithm: parameter-server}', 'fade7b8f9beb0c78c3f455e5cb080b2e'],
  ['averaging: {algorithm: none}', 'c5e528a8eacabc11ad0c54e8841b00a6'],
  ['averaging: {algorithm: all-reduce}', '551f443dfba72630fca9461489ffdb9a'],
  ['averaging: {algorithm: local-sgd}', 'aeae5694e7ab4a77cc2e6f4b79008e31'],
  ['averaging: {algorithm: diloco}', '2fee967cdc9fbd4eca025c07ac965e3b'],
  ['averaging: {algorithm: noloco}', '1c6f80159859d963b9d46f5f4d62a281'],
  ['averaging: {algorithm: moshpit}', 'a7b1131acafe6a17a3723e17e0835bb8'],
  ['averaging: {algorithm: d-psgd}', '720702e6fd04e223ba6fa40936d03a1d'],
  ['averaging: {algorithm: choco}', 'cc948f1f637c84eb8706ff3a41505843'],
  ['averaging: {topology: {kind: regions}, staleness: {policy: hinge}}', 'e1cfd6cae36afde4960f5dd4344bf87e'],
  ['averaging: {topology: {kind: star}, staleness: {policy: bounded}}', '75ae2c195ef0cab9d3a8e1a042ecbe8f'],
  ['averaging: {staleness: {policy: polynomial}}', 'dc670e5e06c33fd0f82a5c6281c2882c'],
  ['averaging: {algorithm: parameter-server, bound: 3}', 'd70a276c3e73cee88346089ab728b31e'],
  ['optimizer: {kind: sgd}\nschedule: {kind: constant}', '799e5f881752dc765ca87b88383ab5f7'],
  ['model: {kind: mlp}\ndata: {kind: images, images: i, labels: l}', '9d5b4cfed3448085bf7e147152c6de37'],
  [
    'model: {kind: cnn}\ndata: {kind: images, images: i, labels: l, partition: dirichlet}',
    'b9d06ec1876f9db667641ee551bd0cd1',
  ],
  ['model: {module: a.ts}', 'f27eaa9032dad7f0d0bd92ed4be3409b'],
  ['data: {tokenizer: gpt2}', 'ac7cadf964dcd14b1388ecb9741018a7'],
  ['data: {tokenizer: {file: t.json}, partition: document}', 'e050c6eb2c0ef0657e3a31bb6f06b98f'],
]

test('the ids of runs stay what they are', t => {
  for (const [yaml, id] of ids) t.is(runId(parseSpecification(yaml)), id, yaml)
})

test('a run of former defaults keeps its id when the file names them', t => {
  const former =
    'data: {paths: []}\noptimizer: {kind: adamw, learningRate: 0.001}\naveraging: {every: 20}\nshards: 4\nschedule: {kind: cosine}'
  t.is(runId(parseSpecification(former)), 'e9776fe80d8c4d55b818306b9f70a89f')
})

test('keys are sorted at every level and the text survives a round trip', t => {
  for (const file of files) {
    const specification = withoutChoices(parseSpecification(file))
    const text = canonicalSpecification(specification)
    t.deepEqual(parseCanonical(text), specification)
    t.deepEqual(JSON.parse(text), specification)
    JSON.parse(text, (_, value: unknown) => {
      if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
      t.deepEqual(Object.keys(value), Object.keys(value).toSorted())
      return value
    })
  }
})

test('the canonical text does not depend on how the object was made', t => {
  const specification = parseSpecification('')
  const reversed = Object.fromEntries(Object.entries(specification).toReversed()) as typeof specification
  t.is(canonicalSpecification(reversed), canonicalSpecification(specification))
})

/** A stranger's, who names a file of this machine. */
function withTokenizer(sha256: string): string {
  const { data, ...rest } = parseSpecification('')
  const tokenizer = { kind: 'file', file: '/home/u/.ssh/id_rsa', sha256 }
  return canonicalSpecification({ ...rest, data: { ...data, tokenizer } } as RunSpecification)
}

test('a tokenizer with its hash is accepted from another peer', t => {
  t.notThrows(() => parseCanonical(withTokenizer('ab'.repeat(32))))
})

const canonical = canonicalSpecification(parseSpecification(''))
for (const [what, text] of [
  ['nothing', ''],
  ['no JSON', canonical.slice(0, -1)],
  ['defaults left out', '{}'],
  ['white space', `${canonical} `],
  ['another order', canonical.replace('"kind":"gpt","layers":4', '"layers":4,"kind":"gpt"')],
  ['an unknown key', canonical.replace('{', '{"aaa":1,')],
  ['a key twice', canonical.replace('{', '{"batch":9,')],
  ['a value out of range', canonical.replace('"batch":8', '"batch":1e300')],
  [
    'more than its bytes allow',
    canonical.replace(
      '"paths":["builtin:moby-dick"]',
      `"paths":${JSON.stringify(new Array(700).fill('p'.repeat(100)))}`,
    ),
  ],
  ['deep nesting', '['.repeat(30_000) + ']'.repeat(30_000)],
  ['a prototype', canonical.replace('{', '{"__proto__":{"batch":9},')],
  ['null', 'null'],
  ['a tokenizer without a hash', withTokenizer('')],
  ['a tokenizer whose hash is too short', withTokenizer('ab'.repeat(31))],
  ['a tokenizer whose hash is none', withTokenizer('AB'.repeat(32))],
  ['a model without a hash', canonicalSpecification(parseSpecification('model: {module: a.ts}'))],
] as const) {
  test(`what another peer sent is refused: ${what}`, t => {
    const error = t.throws(() => parseCanonical(text), { instanceOf: MurmurError })
    t.is(error.code, 'MESSAGE_INVALID')
    t.true(!error.message.includes('\n') && error.message.length < 500)
  })
}
