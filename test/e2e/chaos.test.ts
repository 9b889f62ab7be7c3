import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { exitCodeOf } from '../../src/cli/terminal/exit-codes.ts'
import { lockHolder } from '../../src/core/files/file-lock.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { until } from '../support/until.ts'

// The whole of it runs for two minutes with the checks (.ci/run).
test('faults happen to real peers, and an interrupt ends all processes, paused ones too', async t => {
  const { folder } = await runFolder(t)
  const directory = join(folder, 'chaos')
  const args = ['chaos', '--peers', '3', '--every', '0.5', '--minutes', '9', '--directory', directory]
  const chaos = spawnMurmur(t, args)
  await chaos.object(({ type, kind }) => type === 'fault' && kind === 'pause')
  const swarm = join(directory, 'disturbed')
  const peers = (await readdir(swarm)).filter(name => name.startsWith('peer-'))
  const holders = await Promise.all(peers.map(name => lockHolder(runPaths(join(swarm, name)).lock)))
  const pids = holders.filter(pid => pid !== undefined)
  t.true(pids.length > 0)
  chaos.kill('SIGINT')
  t.is((await chaos.ended).code, exitCodeOf('CANCELLED'))
  await until(async () => !pids.some(isRunning))
  t.pass()
})

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
