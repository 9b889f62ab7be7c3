import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { createProgram } from '../../src/cli/program.ts'
import { Output } from '../../src/cli/terminal/output.ts'
import { needs } from '../support/prerequisites.ts'

const units = globSync(join(import.meta.dirname, '../../deploy/systemd/*'))
const verify = (...args: string[]) => spawnSync('systemd-analyze', args, { encoding: 'utf8' })

needs(verify('--version').error && "Install Debian's systemd")('systemd accepts the units without a remark', t => {
  t.is(units.length, 4)
  const { status, stderr } = verify('verify', ...units)
  t.deepEqual([status, stderr.split('\n').filter(line => line.includes('murmur'))], [0, []])
})

test('murmur accepts the command of each service', async t => {
  const lines = units.flatMap(unit => /^ExecStart=.* murmur (.*)$/m.exec(readFileSync(unit, 'utf8'))?.[1] ?? [])
  let parsed = 0
  for (const line of lines) {
    const output = new Output({ stdout: process.stdout, stderr: process.stderr, env: {} })
    await createProgram({ run: () => async () => void parsed++, output }).parseAsync(line.split(' '), { from: 'user' })
  }
  t.is(parsed, 3)
})
