import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { commandsOf, read } from './pages.ts'
import { tinyArguments } from './tiny-arguments.ts'

const commands = Array.from(read('README.md').matchAll(/\| `(npx murmur .+)` \|$/gm), ([, command]) => command!)

test("the README's table has a command for each part of the mesh", t => {
  for (const part of ['dashboard', 'stages', 'staleness', 'fragments', 'experts', 'experiment'])
    t.true(commands.join().includes(part), part)
})

for (const command of commands)
  test.serial(`${command} works`, async t => {
    const { folder: cwd } = await runFolder(t)
    const args = tinyArguments(commandsOf(command)[0]!.slice(1), cwd)
    const demo = ['--steps', '12', '--batch', '4', '--set', 'model.layers=3', '--set', 'model.context=48']
    const { code, err } = await spawnMurmur(t, [...args, ...(args[0] === 'demo' ? demo : [])], { cwd }).ended
    t.is(code, 0, err)
  })
