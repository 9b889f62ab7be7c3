import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import type { DemoOutcome } from '../../src/cli/results/demo-outcome.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { RunDirectorySource } from '../../src/dashboard/sources/run-directory-source.ts'
import { RunView } from '../../src/dashboard/view/run-view.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { readDemoComparison } from '../../src/run/records/demo-comparison.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { INTERRUPT, okWith, oncePrinted, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** How runs of real processes end: by their budget, by a crash or by Ctrl-C. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test.serial(
  'a budget of tokens: all spend it together, whoever comes late or dies, and the rest end alike',
  async t => {
    const tokens = 6_000 * 4 * 32
    const { folder, yaml, text } = await runFolder(t, { steps: undefined, tokens })
    const start = spawnMurmur(t, ['start', yaml, ...NETWORK, '--wait-for', '2', '--directory', join(folder, 'a')])
    const [invitation] = (await start.listening()).invitations
    const joinAs = (name: string) =>
      spawnMurmur(t, ['join', invitation!, '--data', text, ...NETWORK, '--directory', join(folder, name)])
    const dying = joinAs('b')
    t.is((await start.event('step')).step, 1)
    // It dies before the late one starts, which takes a while: two peers might spend the whole budget by then.
    await dying.event('step', ({ step }) => step >= 500)
    dying.kill('SIGKILL')
    const late = joinAs('c')
    const first = await late.event('step')
    t.true(first.swarmTokens! > first.tokens)
    for (const { code, err } of await Promise.all([start.ended, late.ended])) t.is(code, 0, err.slice(-2000))
    const [a, b, c] = [start, dying, late].map(peer => peer.latest('step')!.tokens)
    t.true(a! < tokens && a! + b! + c! > 0.95 * tokens, `${a}, ${b} and ${c} of ${tokens}`)
    const ends = await Promise.all(['a', 'c'].map(name => readCheckpoint(join(folder, name, 'checkpoints'))))
    t.deepEqual(ends[0]!.state.parameters, ends[1]!.state.parameters)
    for (const peer of [start, late]) t.is(peer.latest('final-mean')!.peers, 2)
  },
)

test.serial('a joiner whose introducer is killed gets its state from another peer', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const a = spawnMurmur(t, ['start', yaml, ...NETWORK, '--directory', join(folder, 'a')])
  const [invitation] = (await a.listening()).invitations
  const b = spawnMurmur(t, ['join', invitation!, '--data', text, ...NETWORK, '--directory', join(folder, 'b')])
  await b.event('exchange', ({ outcome }) => outcome === 'ok')
  const joiner = spawnMurmur(t, ['join', invitation!, '--data', text, ...NETWORK, '--directory', join(folder, 'j')])
  await joiner.listening() // it knows the run now, and has not yet asked for the parameters
  a.kill('SIGKILL')
  const { step } = await joiner.event('step')
  t.true(step > 1)
  const { peer } = await b.listening()
  await joiner.event('exchange', okWith(peer))
})

test.serial('a second Ctrl-C exits at once', async t => {
  const { folder, yaml } = await runFolder(t)
  // A disk that never answers: the polite way out takes until its deadline.
  const preload = `
    import fs from 'node:fs/promises'
    import { syncBuiltinESMExports } from 'node:module'
    const { rename } = fs
    fs.rename = (from, to) => (to.endsWith('.safetensors') ? new Promise(() => {}) : rename(from, to))
    syncBuiltinESMExports()`
  // Signals close together count as one: repeats it until it counts as a second one, which has to be before the deadline.
  const insisting = oncePrinted('"state":"stopping"', `setInterval(() => ${INTERRUPT}, 50)`)
  const begin = (name: string, more = '') =>
    spawnMurmur(t, ['train', yaml, '--directory', join(folder, name)], { preload: `${preload}\n${more}` })
  const [impatient, patient] = [begin('impatient', insisting), begin('patient')]
  // After the validation of step 50, the write to best/ hangs too.
  await Promise.all([impatient.event('step'), patient.event('step', ({ step }) => step >= 100)])
  patient.kill('SIGINT')
  impatient.kill('SIGINT')
  const { signal, last } = await impatient.ended
  t.is(signal, 'SIGINT') // 130 in a shell
  t.not(last.type, 'summary')
  const politely = await patient.ended
  t.is(politely.code, 51)
  t.regex(politely.err, /^murmur: Timed out after \d+ ms: the last checkpoint\n/m)
})

test.serial('the demo prints the results of the swarm', async t => {
  // The demo reads the first checkpoints, which may take it longer than the peers need for the last.
  const { folder, yaml } = await runFolder(t, { checkpoint: { every: 100, keep: 9 } })
  const directory = join(folder, 'demo')
  const demo = spawnMurmur(t, ['demo', yaml, '--peers', '2', '--steps', '200', '-d', directory, '--dashboard', '0'])
  const { url } = await demo.object(({ type }) => type === 'dashboard')
  const streamed = (await fetch(new URL('/api/stream', String(url)))).text()
  const { code, err, last } = await demo.ended
  t.is(code, 0, err)
  t.false(err.includes('murmur: warning:'), err)
  const { samples, ...outcome } = last as unknown as DemoOutcome
  t.is(samples?.prompt, 'The ')
  for (const text of [samples?.averaged, samples?.alone]) t.true(text!.length > 0)
  t.deepEqual(keysOf(outcome), [
    'peers',
    'parameters',
    'tokens',
    'wallSeconds',
    'validationLoss.averaged.start',
    'validationLoss.averaged.end',
    'validationLoss.perPeer.0.start',
    'validationLoss.perPeer.0.end',
    'validationLoss.perPeer.1.start',
    'validationLoss.perPeer.1.end',
    'validationLoss.alone.end',
    'consensusDistance.start',
    'consensusDistance.end',
    'exchanges.tried',
    'exchanges.ok',
    ...Object.keys(outcome.exchanges.failed).map(reason => `exchanges.failed.${reason}`),
    'staleness.p50',
    'staleness.p95',
    'staleness.max',
    'bytesSent.perPeer',
    'bytesSent.perToken',
    'tokensPerSecond.perPeer',
    'tokensPerSecond.total',
    'trainingShare',
  ])
  t.is(outcome.peers, 2)
  t.is(outcome.parameters, 21_984)
  const { averaged, perPeer, alone } = outcome.validationLoss
  t.true(alone!.end < averaged.start - 1.5)
  for (const { start, end } of [averaged, ...perPeer]) {
    // All begin with an untrained model, but for what an exchange with an earlier one brought before the first checkpoint.
    t.true(start < Math.log(256) + 1, `${start}`)
    t.true(end < start - 1.5, `${start} -> ${end}`)
  }
  t.is(outcome.tokens, 2 * 200 * 4 * 32)
  t.true(outcome.consensusDistance.start >= 0 && outcome.consensusDistance.end > 0)
  t.true(outcome.exchanges.ok > 0)
  const failed = Object.values(outcome.exchanges.failed).reduce((sum, count) => sum + count, 0)
  t.is(outcome.exchanges.tried, outcome.exchanges.ok + failed)
  t.true(outcome.trainingShare > 0 && outcome.trainingShare <= 1)

  const compared = `${averaged.end.toFixed(4)}. A peer that trained alone, for as many steps, has ${alone!.end.toFixed(4)}`
  t.true((await streamed).includes(compared), 'an open page gets the comparison')
  const source = new RunDirectorySource({ clock: systemClock }, { path: directory })
  t.teardown(() => source.stop())
  await source.start(new AbortController().signal)
  const notes = new RunView({ clock: systemClock, source }, { version: '' }).info().result!.notes.join()
  t.true(notes.includes(compared), notes)
  t.notRegex(notes, /Not compared/)
  const [peer, page] = [join(directory, 'peer-1'), join(directory, 'report.html')]
  t.true((await murmurInProcess('report', peer).ended).stdout.includes(compared), 'the report has it')
  await murmurInProcess('report', peer, '--html', page).ended
  t.true((await readFile(page, 'utf8')).includes(compared), 'and so has its page')
  for (const command of ['report', 'evaluate', 'compare']) {
    const { message } = await t.throwsAsync(murmurInProcess(command, directory).ended)
    t.true(message.includes(`such as ${peer}`), message)
  }
  t.is(await readDemoComparison(join(directory, 'peer-1'), 'another model'), undefined)
})

/** Paths to all numbers in an object; anything else in it is a path that ends in what it is. */
function keysOf(value: unknown): string[] {
  return Object.entries(value as object).flatMap(([key, child]) => {
    if (typeof child === 'number') return [key]
    return typeof child === 'object' && child ? keysOf(child).map(path => `${key}.${path}`) : [`${key} ${child}`]
  })
}
