import test from 'ava'
import { type Command, CommanderError } from 'commander'
import { createProgram } from '../../../src/cli/program.ts'
import { Output } from '../../../src/cli/terminal/output.ts'

const output = new Output({ stdout: process.stdout, stderr: process.stderr, env: {} })

function allCommands(): Map<string, Command> {
  const below = (command: Command, path: string): [string, Command][] => [
    [path, command],
    ...command.commands.flatMap(child => below(child, `${path} ${child.name()}`)),
  ]
  return new Map(below(createProgram({ output, run: () => async () => {} }), 'murmur'))
}

/** What the command prints on a terminal of 80 columns. */
function help(path: string, flag: string): string {
  const commands = allCommands()
  let text = ''
  commands.get(path)!.configureOutput({ writeOut: written => (text += written), getOutHelpWidth: () => 80 })
  try {
    commands.get('murmur')!.parse([...path.split(' ').slice(1), flag], { from: 'user' })
  } catch (error) {
    if (!(error instanceof CommanderError) || error.exitCode !== 0) throw error
  }
  return text
}

test('-h of every command fits into 45 lines, begins with examples and points to --help', t => {
  for (const path of allCommands().keys()) {
    const text = help(path, '-h')
    const rows = text
      .trimEnd()
      .split('\n')
      .reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / 80)), 0)
    t.true(rows <= 45, `${path} -h fills ${rows} lines`)
    t.true(text.split('\n\n')[2]!.startsWith(`Examples:\n  $ ${path}`), path)
    t.true(text.includes(`\`${path} --help\``), path)
  }
})

test('--help lists every option and subcommand once', t => {
  for (const [path, command] of allCommands()) {
    const text = help(path, '--help')
    const flags = command.options.filter(option => !option.hidden).map(option => option.flags)
    for (const term of [...flags, ...command.commands.map(child => child.name())])
      t.is(text.split(`\n  ${term}  `).length - 1, 1, `${path} ${term}`)
  }
})

test('--help groups an option by what it means in that command', t => {
  for (const [command, flag, heading] of [
    ['start', '--public', 'Access and privacy:'],
    ['start', '--linger', 'Training with other sites:'],
    ['start', '--weights', 'Model and data:'],
    ['serve', '--weights', 'Compute:'],
    ['join', '--host', 'Models split across peers:'],
    ['serve', '--host', 'Options:'],
    ['generate', '--tokens', 'Sampling:'],
  ]) {
    const sections = help(`murmur ${command}`, '--help').split('\n\n')
    t.is(sections.find(section => section.includes(`\n  ${flag} `))?.split('\n')[0], heading, `${command} ${flag}`)
  }
})

test('murmur --help leads with the commands of a first run, and groups those of rounds', t => {
  const groups = help('murmur', '--help')
    .split('\n\n')
    .map(section => section.match(/^\S.*:$|(?<=^ {2})[a-z]+/gm)?.join(' '))
  t.is(groups[3], 'Your first run: demo data start join status report serve')
  t.true(groups.includes('Train in rounds (see `start --round` and `join --stay`): accept adopt use'))
})

test('no example sets an averaging key without the algorithm, which would displace the default', t => {
  for (const path of allCommands().keys())
    t.notRegex(help(path, '--help'), /\$ (?!.*averaging\.algorithm).*averaging\./, path)
})
