import test from 'ava'
import { acceptTerms, objectionsTo, requireTerms, reviewTerms } from '../../../../src/peer/rounds/terms.ts'
import { requireMasksRetained } from '../../../../src/run/specification/inherited-masks.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { folderWith } from '../../../support/data-files.ts'

const SECURE = 'averaging: {algorithm: all-reduce, secure: true}'
const termsOf = (text: string, key: string | null = 'k') => ({ specification: parseSpecification(text), key })

const cases: [title: string, before: string, after: string, byHand: string[], enrolled: string[]][] = [
  ['another rate and length', '', 'steps: 50\noptimizer: {learningRate: 0.5}', [], []],
  ['masks that are dropped', SECURE, '', ['protection'], ['protection']],
  ['masks that are added', '', SECURE, [], []],
  ['other columns', '', 'data: {fields: {text: salary}}', ['data'], ['data']],
  ['stages', '', 'stages: 2', ['data'], ['data']],
  ['a setting that no list names', '', 'gradientClip: 0', [], ['settings']],
  ['a much smaller batch', 'batch: 64', 'batch: 1', [], ['settings']],
]

for (const [title, before, after, ...expected] of cases)
  test(`a site's answer to ${title}`, t => {
    const kinds = [false, true].map(isEnrolled =>
      objectionsTo(termsOf(before), termsOf(after), isEnrolled).map(({ kind }) => kind),
    )
    t.deepEqual(kinds, expected)
  })

test('a run that turns public, or has another key under the same id, is refused', t => {
  t.like(objectionsTo(termsOf(''), termsOf('round: 2', null), false), [{ kind: 'protection' }])
  t.like(objectionsTo(termsOf(''), termsOf('', 'other'), false), [{ kind: 'restart' }])
})

test('the batch cannot shrink week by week, and a refusal holds until it is accepted', async t => {
  const root = folderWith({})
  const join = (batch: number) => requireTerms(root, termsOf(`batch: ${batch}`), { isEnrolled: true, isTrained: true })
  await join(64)
  await t.throwsAsync(acceptTerms(root), { message: /nothing to accept/ })
  await join(16)
  for (const _ of [1, 2]) await t.throwsAsync(join(8), { code: 'TERMS_REFUSED', message: /batch 64 -> 8/ })
  await acceptTerms(root)
  await t.notThrowsAsync(join(8))
})

test('a founder keeps its masks unless it declines them by name', t => {
  const next = (text: string) => {
    const [run, predecessor] = [structuredClone(parseSpecification(text)), parseSpecification(SECURE)]
    requireMasksRetained(run, predecessor)
    return resolveDefaults(run, { start: { predecessor } }).averaging
  }
  t.like(next('steps: 5'), { algorithm: 'all-reduce', secure: true })
  for (const text of ['{algorithm: pairwise}', '{algorithm: local-sgd}', '{every: 5}'])
    t.throws(() => next(`averaging: ${text}`), { message: /Add --secure/ })
  t.like(next('averaging: {algorithm: all-reduce, secure: false}'), { secure: false })
})

test('a site with data of its own is asked once for each way in which a run exposes that', async t => {
  const [root, init] = [folderWith({}), { isEnrolled: false, isTrained: false, hasOwnData: true }]
  const join = (key: string | null, more: object = {}) =>
    requireTerms(root, termsOf('stages: 2', key), { ...init, ...more })
  await join(null, { hasOwnData: false })
  for (const _ of [1, 2]) {
    const { ways, refuse } = await reviewTerms(root, termsOf('stages: 2', 'k'), init)
    t.deepEqual(ways, ['stage'])
    await refuse()
  }
  await t.throwsAsync(join('k'), { code: 'TERMS_REFUSED' })
  t.like(await acceptTerms(root), [{ kind: 'exposure', changes: [{ key: 'stages', to: 2 }] }])
  await join('k', { hasOwnData: false })
  await join('k')
  await t.throwsAsync(join(null, { acceptExposure: true }), { code: 'TERMS_REFUSED' })

  const open = folderWith({})
  t.deepEqual((await reviewTerms(open, termsOf('', null), init)).ways, ['public'])
  await requireTerms(open, termsOf('', null), { ...init, acceptExposure: true })
  await requireTerms(open, termsOf('', null), init)
})
