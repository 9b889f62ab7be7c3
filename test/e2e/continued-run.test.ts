import { join } from 'node:path'
import test from 'ava'
import { readRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { openModel } from '../../src/serve/open-model.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runFolder } from '../support/run-folder.ts'

const CPU = ['--backend', 'cpu', '--threads', '1']
const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--wait-for', '1']

const murmur = (...args: string[]) => murmurInProcess(...args).ended

test.serial('no command opens a run that has been continued elsewhere, and the others follow it', async t => {
  const { folder, yaml } = await runFolder(t)
  const [run, out] = [join(folder, 'run'), join(folder, 'out')]
  const start = (...more: string[]) => murmur('start', yaml, '-d', run, ...CPU, ...LOCAL, ...more)
  for (const steps of ['2', '4', '6']) await start('--steps', steps)
  const earlier = join(run, 'checkpoints')
  const message = `${run} has been continued in ${run}-3: pass that directory, or ${earlier} for the earlier model`
  for (const command of [
    ['export', run, '--huggingface', out],
    ['serve', run],
    ['generate', run, '--prompt', 'a'],
    ['evaluate', run],
    ['report', run],
    ['compare', run],
    ['quantize', run],
    ['inspect', run],
    ['train', yaml, '--weights', run, '-d', out],
  ])
    await t.throwsAsync(murmur(...command), { message }, command[0])
  await t.throwsAsync(openModel(run), { message })
  const stepOf = async (path: string) => JSON.parse((await murmur('evaluate', path, '--json', ...CPU)).stdout).step
  t.deepEqual([await stepOf(earlier), await stepOf(`${run}-3`)], [2, 6])
  t.regex((await murmur('report', earlier)).stdout, /^Model /)

  for (const command of ['status', 'invite', 'stop']) {
    const { stderr } = await murmur(command, run)
    t.true(stderr.includes(`Using ${run}-3, which continues`), `${command}: ${stderr}`)
  }

  // The next round takes the series back to its first directory.
  await start('--steps', '3', '--round', '2')
  t.is(await stepOf(run), 3)
  await t.throwsAsync(openModel(`${run}-2`), { message: /-2 has been continued in \S+run: / })

  // The result of round 1 is that of its last extension.
  const first = join(run, 'rounds/1')
  await t.throwsAsync(openModel(first), { message: /has been continued in \S+run-3: / })
  await start('--steps', '3', '--round', '3', '--weights', first)
  t.is((await readRound(run))!.specification.origin!.model, (await readRound(`${run}-3`))!.model)
})
