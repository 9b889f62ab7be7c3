import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { readReport } from '../../src/run/records/report-files.ts'
import { blocksOf, commandsOf, root } from '../docs/pages.ts'
import { folderWith } from '../support/data-files.ts'
import { withPython } from '../support/references.ts'

const LOOPBACK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
const ADDED: Record<string, string[]> = { start: LOOPBACK, join: LOOPBACK, serve: ['--port', '0'] }

/** Any number or hash may differ, a small loss has an exponent, and `...` stands for anything. */
function patternOf(line: string): RegExp {
  const escaped = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
  const loose = (text: string) =>
    text
      .split(/\b[\da-f]{16}\b|\d[\d.]*/)
      .map(escaped)
      .join('[\\da-f.]+(?:[-+]\\d+)?')
      .replace(/ +/g, ' +')
  return new RegExp(line.split('...').map(loose).join('.*'))
}

function terminal(t: ExecutionContext, [program, ...args]: string[], cwd: string) {
  const child =
    program === 'curl'
      ? spawn('curl', ['--silent', '--noproxy', '*', ...args])
      : spawn(process.execPath, [join(root, 'bin/murmur.js'), ...args, ...(ADDED[args[0]!] ?? [])], { cwd })
  t.teardown(() => void child.kill('SIGKILL'))
  let text = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', chunk => {
      text += chunk
      child.emit('printed')
    })
  const ended = once(child, 'close').then(([code]) => ({ code, text }))
  const printed = async (pattern: RegExp) => {
    while (!pattern.test(text))
      if ('code' in (await Promise.race([once(child, 'printed'), ended]))) throw new Error(text)
    return pattern.exec(text)![1]!
  }
  return { child, ended, printed }
}

// It needs no Python, but a machine with the references is one that may download models.
withPython('the tutorial works as printed, with the real model', async t => {
  const cwd = folderWith({})
  symlinkSync(join(root, 'texts'), join(cwd, 'texts'))
  const blocks = blocksOf('docs/guides/tutorial.md')
  const terminals: ReturnType<typeof terminal>[] = []
  let [invitation, server] = ['', '']
  for (const { text } of blocks.filter(({ marks }) => marks.ci === 'tutorial')) {
    const words = commandsOf(text)[0]!.map(word =>
      word.replace('<invitation>', invitation).replace('http://127.0.0.1:8788/', server),
    )
    const opened = terminal(t, words, cwd)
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
