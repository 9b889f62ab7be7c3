import { execFileSync } from 'node:child_process'
import { PassThrough } from 'node:stream'
import test from 'ava'
import { askInvitation } from '../../../../src/cli/terminal/ask.ts'
import { hideArguments } from '../../../../src/core/machine/hidden-arguments.ts'

const ARGS = ['serve', '--larger=/ip4/127.0.0.1/tcp/1#run.\nsecret', 'https://me:secret@localhost/v1', '#1']
const SCRIPT = `
  const { takeArguments } = await import('${new URL('../../../../src/core/machine/hidden-arguments.ts', import.meta.url)}')
  const taken = takeArguments()
  const shown = (await import('node:fs')).readFileSync('/proc/self/cmdline', 'utf8')
  console.log(JSON.stringify({ taken, shown, passedOn: process.env.MURMUR_ARGUMENTS }))`

const onLinux = process.platform === 'linux' ? test : test.skip
onLinux('a command gets its secrets, and other accounts do not see them in its arguments', t => {
  for (const { shown, variables } of [{ shown: ARGS, variables: {} }, hideArguments(ARGS)]) {
    const args = ['--input-type=module', '--eval', SCRIPT, 'murmur', ...shown]
    const seen = JSON.parse(
      execFileSync(process.execPath, args, { env: { ...process.env, ...variables }, encoding: 'utf8' }),
    )
    t.deepEqual([seen.taken, seen.passedOn], [ARGS, undefined])
    t.regex(seen.shown, /serve/)
    t.notRegex(seen.shown, /secret/)
  }
})

test('an invitation is asked for once, and only at a terminal', async t => {
  const terminal = { input: new PassThrough(), output: new PassThrough() }
  terminal.input.write('pasted\n')
  t.deepEqual([await askInvitation(terminal), await askInvitation(terminal)], ['pasted', 'pasted'])
  t.is(String(terminal.output.read()), 'Paste the invitation: ')
  t.is(await askInvitation(undefined), undefined)
})
