import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { DistinctDetails } from '../../../../src/compute/data/personal/distinct-details.ts'
import { recordSharing } from '../../../../src/run/checkpoint/sharing.ts'
import { hasSentSettings } from '../../../../src/run/migrations/sent-settings.ts'
import type { Exposure } from '../../../../src/run/own-data/consent-gate.ts'
import { folderWith, inputs } from '../../../support/data-files.ts'

const SENT = 'desk@example.org'

function storedOrganizer(): string {
  const root = folderWith({})
  cpSync(join(inputs, '../stored/17cda4d4/weekly-a'), root, { recursive: true })
  return root
}

function hasSent(root: string, values: string[], audience: Exposure['audience'] = 'invited'): Promise<boolean> {
  const details = new DistinctDetails()
  for (const text of values) details.add({ kind: 'mail', text, start: 0, end: text.length }, { path: 'data.system' })
  return hasSentSettings(root, { audience, inSettings: details.list() }, {})
}

test('settings that 0.10.0 sent cover their own details, for the same audience', async t => {
  const root = storedOrganizer()
  t.true(await hasSent(root, [SENT]))
  t.false(await hasSent(root, [SENT, 'new@example.org']))
  t.false(await hasSent(root, [SENT], 'anyone'))
})

test('settings that no other site has received cover nothing', async t => {
  const [unvisited, alone] = [storedOrganizer(), storedOrganizer()]
  rmSync(join(unvisited, 'members.txt'))
  await recordSharing(alone, 'anyone', true)
  t.deepEqual([await hasSent(unvisited, [SENT]), await hasSent(alone, [SENT])], [false, false])
})
