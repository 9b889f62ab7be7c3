import { readFileSync } from 'node:fs'
import test from 'ava'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { withModelOf } from '../../../../src/run/specification/request.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'

test('a model with experts says how they are chosen; one without says nothing of them', t => {
  const { model } = parseSpecification('model: {experts: 8}')
  t.like(model, { experts: 8, route: 'sequence', router: '' })
  t.false('route' in parseSpecification('').model)
  t.throws(() => parseSpecification('model: {route: sequence}'), { message: /`model.route` to be left out/ })
  t.throws(() => parseSpecification('model: {experts: 1}'), { message: /an integer >= 2 and <= 64, got 1/ })
})

test('a model whose tokens choose their experts has settings of its own', t => {
  const { model } = parseSpecification('model: {experts: 4, route: token, topK: 2}')
  t.like(model, { experts: 4, route: 'token', topK: 2, capacity: 1.25, copyEvery: 25 })
  t.false('router' in model)
  t.deepEqual(parseSpecification('model: {experts: 4, route: token, topK: 2, copyShare: 1}').model, model)
  t.throws(() => parseSpecification('model: {experts: 4, route: token, copyEvery: 0, copyShare: 0.5}'), {
    message: /`model.copyShare` to be left out, as there are no copies/,
  })
  t.notThrows(() => parseSpecification('model: {experts: 4, route: token, copyEvery: 0, feedback: false}'))
  t.throws(() => parseSpecification('model: {experts: 4, route: token, copyEvery: 0, feedback: true}'), {
    message: /`model.feedback` to be left out, as there are no copies/,
  })
  t.throws(() => parseSpecification('model: {experts: 4, route: token, feedback: true}\noptimizer: {kind: sgd}'), {
    message: /`optimizer.kind` to be muon or adamw/,
  })
  t.throws(() => parseSpecification('model: {experts: 4, copyShare: 0.5}'), {
    message: /`model.copyShare` to be left out, as it needs/,
  })
  t.throws(() => parseSpecification('model: {experts: 4, shared: 0.5}'), {
    message: /`model.shared` to be left out, as it needs/,
  })
  t.throws(() => parseSpecification('model: {experts: 4, topK: 2}'), {
    message: /`model.topK` to be left out, as it needs/,
  })
  t.throws(() => parseSpecification('model: {experts: 2, route: token, topK: 3}'), {
    message: /`model.topK` to be at most `experts`, 2, got 3/,
  })
  t.throws(() => parseSpecification('model: {topK: 2}'), {
    message: /`model.topK` to be left out, as the model has no/,
  })
  // Where all train all, every algorithm will do.
  t.throws(() => parseSpecification('model: {experts: 2, route: token}\naveraging: {algorithm: all-reduce}'))
  t.notThrows(() =>
    parseSpecification('model: {experts: 2, route: token, copyEvery: 0}\naveraging: {algorithm: all-reduce}'),
  )
})

test('a mixture gets shared units, and feedback wherever that works, unless it says otherwise', t => {
  const modelOf = (keys: string, rest = '') => parseSpecification(`{model: {experts: 4, ${keys}}, ${rest}}`).model
  t.like(modelOf('route: token'), { shared: 0.5, feedback: true, copyShare: 1 })
  t.like(modelOf('route: token, shared: 0, feedback: false'), { shared: 0, feedback: false, copyShare: 0.75 })
  t.like(modelOf('route: token, copyEvery: 0'), { shared: 0.5, feedback: false })
  t.like(modelOf('route: token', 'optimizer: {kind: sgd}'), { shared: 0.5, feedback: false })
  t.like(modelOf('route: token, copyShare: 0.75'), { feedback: true, copyShare: 0.75 })
  t.like(modelOf('route: sequence'), { shared: undefined, feedback: undefined })
})

test('a stored mixture without shared units or feedback gets neither, also with an override', t => {
  const stored = readFileSync(new URL('../../../fixtures/stored/59cbaf19/mixture-a/run.yaml', import.meta.url), 'utf8')
  const { model } = parseSpecification(stored, { overrides: [{ key: 'steps', value: '500', from: '--steps' }] })
  t.like(model, { shared: 0, feedback: false, copyShare: 0.75 })
})

test('a changed request retains the shared units of its run, but not feedback that its optimizer lacks', t => {
  const model = 'model: {experts: 2, route: token'
  const earlier = parseSpecification(`${model}, shared: 0}`)
  const changed = withModelOf(parseSpecification(`${model}}\noptimizer: {kind: sgd}`), earlier, {})
  t.like(changed.model, { shared: 0, feedback: false, copyShare: 0.75 })
})

test('experts need an algorithm that averages shard by shard', t => {
  t.throws(() => parseSpecification('model: {experts: 2}\naveraging: {algorithm: all-reduce}'), {
    message:
      /`averaging.algorithm` to be one that averages each expert among its own hosts: pairwise, .*, got "?all-reduce/,
  })
  t.notThrows(() => parseSpecification('model: {experts: 2}\naveraging: {algorithm: push-sum}'))
})

test('a specification from another peer must name its router', t => {
  const unnamed = canonicalSpecification(parseSpecification('model: {experts: 2}'))
  t.throws(() => parseCanonical(unnamed), { code: 'MESSAGE_INVALID', message: /router is missing/ })
})
