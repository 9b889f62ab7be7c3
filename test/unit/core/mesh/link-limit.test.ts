import test from 'ava'
import { linkRemedy } from '../../../../src/core/mesh/link-limit.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const FORMS = [{}, { stages: 2 }, { slices: 2 }, { model: { experts: 2 } }, { model: { experts: 4, route: 'token' } }]

test('every form of a model accepts the algorithm that a slow link is advised', t => {
  const [, algorithm] = /averaging\.algorithm=(\S+)/.exec(linkRemedy('pairwise'))!
  for (const form of FORMS)
    t.notThrows(() => parseSpecification(JSON.stringify({ ...form, averaging: { algorithm } })), JSON.stringify(form))
})
