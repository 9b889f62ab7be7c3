import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { readReport } from '../../src/run/records/report-files.ts'
import { blocksOf, commandsOf, root } from '../docs/pages.ts'
import { openTerminal, patternOf, type Terminal } from '../docs/terminal.ts'
import { folderWith } from '../support/data-files.ts'
import { withPython } from '../support/references.ts'

const LOOPBACK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
const ADDED: Record<string, string[]> = { start: LOOPBACK, join: LOOPBACK, serve: ['--port', '0'] }

// It needs no Python, but a machine with the references is one that may download models.
withPython('the tutorial works as printed, with the real model', async t => {
  const cwd = folderWith({})
  symlinkSync(join(root, 'texts'), join(cwd, 'texts'))
  const blocks = blocksOf('docs/guides/tutorial.md')
  const terminals: Terminal[] = []
  let [invitation, server] = ['', '']
  for (const { text } of blocks.filter(({ marks }) => marks.ci === 'tutorial')) {
    const words = commandsOf(text)[0]!.map(word =>
      word.replace('<invitation>', invitation).replace('http://127.0.0.1:8788/', server),
    )
    const opened = openTerminal(t, [...words, ...(ADDED[words[1]!] ?? [])], { cwd, env: {} })
    terminals.push(opened)
    if (words[1] === 'start') invitation = await opened.printed(/ join '(.+)'/)
    else if (words[1] === 'serve') server = await opened.printed(/^(http:\/\/127\.0\.0\.1:\d+\/)$/m)
    else t.is((await opened.ended).code, 0, (await opened.ended).text)
    if (words[1] === 'join') await terminals.at(-2)!.ended
    if (words[0] === 'curl') terminals.at(-2)!.child.kill('SIGINT')
  }
  const outputs = blocks.filter(({ language }) => language === 'text')
  t.is(outputs.length, terminals.length)
  for (const [i, shown] of outputs.entries()) {
    const { code, text } = await terminals[i]!.ended
    t.is(code, 0, text)
    for (const line of shown.text.split('\n')) t.regex(text, patternOf(line))
  }
  for (const { name, after, curve } of (await readReport(join(cwd, 'runs/lab-b')))!.sites) {
    t.log(`${name}: exact match ${after!.exactMatch}, validated at steps ${curve.map(([step]) => step)}`)
    t.true(after!.exactMatch! >= 0.7)
  }
})
