import test from 'ava'
import { readEnrolledSites } from '../../../../src/peer/rounds/enrolled-sites.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { formerOptions } from '../../../../src/run/migrations/site-options.ts'
import { formerTerms } from '../../../../src/run/migrations/terms.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { folderWith } from '../../../support/data-files.ts'

test('a site that was noted as outdated stays enrolled, without a state', async t => {
  const sites = ['outdated', 'ready'].map(kind => ({ peer: kind, name: 'b', serial: 's', state: { kind }, seenAt: 1 }))
  const paths = runPaths(folderWith({ 'enrolled.json': JSON.stringify({ version: 1, sites }) }))
  t.deepEqual(await readEnrolledSites(paths), [{ ...sites[0], state: undefined }, sites[1]])
})

test('only an organizer without stored options takes the relays that it announced', t => {
  t.deepEqual(formerOptions({ addresses: [] }, ['relay']), { bootstrap: ['relay'] })
  t.deepEqual(formerOptions({ addresses: ['organizer'] }, ['relay']), {})
})

test('a site without stored terms has accepted the settings that it trained under', t => {
  const specification = parseSpecification('{}')
  t.deepEqual(formerTerms({ specification, checkpoint: 'step-1' }, 'key'), { accepted: { specification, key: 'key' } })
  t.deepEqual(formerTerms({ specification }, 'key'), {})
})
