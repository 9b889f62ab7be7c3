import { join } from 'node:path'
import test from 'ava'
import type { Cost } from '../../src/core/events/telemetry.ts'
import type { SwarmState } from '../../src/dashboard/api/state.ts'
import { answerOf } from '../support/dashboard-requests.ts'
import { type MurmurProcess, okWith, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--backend', 'cpu', '--threads', '1']

/** Each SIGUSR2 moves local time by twelve hours. */
const TRAVEL = `process.on('SIGUSR2', () => { process.env.TZ = process.env.TZ === 'UTC' ? 'Etc/GMT-12' : 'UTC' })`

async function finalCost(process: MurmurProcess): Promise<Cost> {
  process.kill('SIGINT')
  const { cost } = await process.object(({ type }) => type === 'summary')
  await process.ended
  return cost as Cost
}

test('a volunteer pauses outside its hours and catches up; training and serving report their cost', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const own = (name: string): string[] => [
    '--name',
    name,
    '--directory',
    join(folder, name),
    '--cpu-share',
    '25%',
    '--watts',
    '40',
    ...LOCAL,
  ]
  const anna = spawnMurmur(t, ['start', yaml, '--wait-for', '2', '--dashboard', '0', ...own('anna')])
  const { invitations, peer } = await anna.listening()
  const hour = new Date().getUTCHours()
  const ben = spawnMurmur(
    t,
    ['join', invitations[0]!, '--data', text, '--hours', `${hour}-${(hour + 3) % 24}`, ...own('ben')],
    { preload: TRAVEL, env: { TZ: 'UTC' } },
  )
  await ben.event('exchange', okWith(peer))
  ben.kill('SIGUSR2')
  const paused = await ben.event('state', ({ state }) => state === 'paused')
  const { step } = ben.latest('step')!
  const { url } = await anna.object(({ type }) => type === 'dashboard')
  await answerOf<SwarmState>(
    url as string,
    '/api/state',
    ({ peers, totals }) =>
      peers.some(({ state }) => state === 'paused') && totals.step > step + 100 && totals.cost !== null,
  )
  t.is(ben.latest('step')!.step, step)

  ben.kill('SIGUSR2')
  await ben.event('state', ({ state, time }) => state === 'fetching' && time > paused.time)
  const resumed = await ben.event('step', event => event.step > step)
  await ben.event('exchange', okWith(peer, resumed.time))
  const [trained] = await Promise.all([finalCost(ben), finalCost(anna)])
  t.is(trained.tokens, ben.latest('step')!.tokens)

  const server = spawnMurmur(t, ['serve', join(folder, 'anna'), '--port', '0', '--watts', '40', '--threads', '1'])
  const { port } = await server.object(({ type }) => type === 'serving')
  const response = await fetch(`http://127.0.0.1:${port}/v1/completions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ prompt: 'the', max_tokens: 8, temperature: 0 }),
  })
  await response.text()
  const served = await finalCost(server)
  t.is(served.tokens, 8)
  for (const cost of [trained, served])
    t.true(
      [cost.cpuSecondsPerToken, cost.bytesPerToken, cost.energy?.joulesPerToken].every(value => value! > 0),
      JSON.stringify(cost),
    )
})
