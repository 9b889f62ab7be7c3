import { spawnSync } from 'node:child_process'
import { python, withPython } from '../support/references.ts'

for (const command of ['ruff check --no-cache', 'ruff format --check --no-cache', 'mypy']) {
  withPython(`the reference scripts pass ${command}`, t => {
    const args = ['-m', ...command.split(' '), '.']
    const { status, stdout, stderr } = spawnSync(python, args, { cwd: import.meta.dirname, encoding: 'utf8' })
    t.is(status, 0, stdout + stderr)
  })
}
