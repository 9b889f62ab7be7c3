import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { startMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { commandsOf, read } from './pages.ts'
import { tinyArguments } from './tiny-arguments.ts'

const commands = Array.from(read('README.md').matchAll(/\| `(npx murmur .+)` \|$/gm), ([, command]) => command!)

/** What a command must print, by a word that only it has. */
const SUBJECTS: Readonly<Record<string, RegExp>> = {
  dashboard: /^Dashboard at http.*^All 4 peers have joined through the bootstrap node$/ms,
  stages: /^peer-1 +stage-0 .*\npeer-2 +stage-1 .*\npeer-3 +stage-2 /m,
  staleness: /^staleness bound +3 steps, which refused [1-9]\d* of \d+ exchanges$/m,
  topology: /^averaging +through gossipsub: /m,
  experts: /^peer-1 +expert-0 .*\npeer-2 +expert-1 .*\npeer-3 +expert-2 /m,
  experiment: /all-reduce .*\n.*pairwise gossip /,
}
const subjectOf = (command: string) => Object.keys(SUBJECTS).find(word => command.includes(word))!

test("the README's table has a command for each part of the mesh", t => {
  t.deepEqual(commands.map(subjectOf), Object.keys(SUBJECTS))
})

for (const command of commands)
  test.serial(`${command} shows its subject`, async t => {
    const { folder: cwd } = await runFolder(t)
    const subject = subjectOf(command)
    const args = tinyArguments(commandsOf(command)[0]!.slice(1), cwd)
    // An exchange is only stale if the peers train meanwhile, so that run has many short steps.
    const length =
      subject === 'staleness'
        ? ['--steps', '300', '--batch', '1', '--no-comparison']
        : ['--steps', '12', '--batch', '4']
    if (args[0] === 'demo')
      args.push(
        ...length,
        '--set',
        'model.layers=3',
        '--set',
        'model.context=48',
        '--set',
        'checkpoint.keep=9',
        '-d',
        'demo',
      )
    const child = startMurmur(t, args, { cwd })
    const [stdout, stderr, { code }] = await Promise.all([text(child.stdout), text(child.stderr), child.closed])
    t.is(code, 0, stderr)
    t.regex(stderr + stdout, SUBJECTS[subject]!)
    if (subject === 'topology')
      t.regex(await readFile(join(cwd, 'demo', 'run.yaml'), 'utf8'), /kind: random-neighbours/)
  })
