// Tier: quick, because it only reads the manual.
import test from 'ava'
import type { Command } from 'commander'
import { createProgram } from '../../src/cli/program.ts'
import { Output } from '../../src/cli/terminal/output.ts'
import { blocksOf, commandsOf, guides, isRunnable, MENTION, pages, proseOf, snippetsOf } from './pages.ts'

const output = new Output(process, { json: false, quiet: true })

/** The real command line, with commands that do nothing. */
const parser = (): Command => createProgram({ run: () => async () => {}, output })

const program = parser()

const flagsOf = ({ options, commands }: Command): (string | undefined)[] => [
  '--help',
  ...options.map(({ long }) => long),
  ...commands.flatMap(flagsOf),
]

test("every murmur command in a code block or in a guide's text parses, whether or not it is run", async t => {
  for (const page of pages) {
    for (const [name, ...args] of snippetsOf(page).flatMap(({ text }) => commandsOf(text))) {
      if (name !== 'murmur') continue
      const parsed = args.filter(arg => arg !== '--help') // which ends parsing by throwing
      await t.notThrowsAsync(parser().parseAsync(parsed, { from: 'user' }), `${page}: murmur ${args.join(' ')}`)
    }
  }
})

test('commands and flags in running text exist', t => {
  const unknown: string[] = []
  for (const page of pages) {
    for (const [, code = ''] of proseOf(page).matchAll(/`([^`]+)`/g)) {
      const [, murmur, name = ''] = /^((?:npx )?murmur )?(\S*)/.exec(code)!
      const command = name.startsWith('--') ? program : program.commands.find(each => each.name() === name)
      // That page also documents bootstrap/main.ts, which has flags of its own.
      if (command === program && page === 'bootstrap/README.md') continue
      const flags: string[] = code.match(/--[a-z-]+/g) ?? []
      const isOurs = murmur || (guides.includes(page) && MENTION.test(code))
      if (command ? flags.some(flag => !flagsOf(command).includes(flag)) : isOurs) unknown.push(`${page}: ${code}`)
    }
  }
  t.deepEqual(unknown, [])
})

test('the first command of every guide is one that is run', t => {
  for (const page of guides) {
    const first = blocksOf(page).find(({ language }) => language === 'bash')
    t.true(first !== undefined && (isRunnable(first) || first.marks.ci === 'tutorial'), page)
  }
})

test("the README's commands mean the same in bash, PowerShell and cmd", t => {
  const blocks = blocksOf('README.md').filter(({ language }) => language === 'bash')
  const inline = proseOf('README.md').match(/(?<=`)(np[mx]|pip) [^`]+/g) ?? []
  for (const line of [...blocks.flatMap(({ text }) => text.split('\n')), ...inline])
    t.regex(line, /^([\w ./:-]|"[^"$%`!\\]+")*$/)
})
