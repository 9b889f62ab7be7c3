import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import test from 'ava'
import { commandName } from '../../../../src/core/command-name.ts'

test('suggested commands run this program, however it was started', t => {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-path-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const script = resolve('bin/murmur.js')
  t.is(commandName({ npm_command: 'run-script', PATH: folder }, script), 'npx murmur')
  t.is(
    commandName({ npm_command: 'exec' }, '/home/u/.npm/_npx/5f0c/node_modules/murmur-mesh/bin/murmur.js'),
    'npx murmur-mesh',
  )
  t.is(commandName({ PATH: folder }, script), `node ${join('bin', 'murmur.js')}`)
  writeFileSync(join(folder, 'murmur'), '')
  t.is(commandName({ PATH: folder }, script), 'murmur')
})
