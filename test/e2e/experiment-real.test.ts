import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { stringify } from 'yaml'
import type { Recorded } from '../../src/core/events/telemetry.ts'
import { lockHolder } from '../../src/core/files/file-lock.ts'
import { median } from '../../src/core/math/median.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import type { CellRecord } from '../../src/experiment/cell-record.ts'
import type { Fidelity } from '../../src/experiment/fidelity/fidelity.ts'
import { realCells } from '../../src/experiment/real/real-cells.ts'
import { eventsOf } from '../../src/experiment/real/swarm-history.ts'
import { parseExperiment } from '../../src/experiment/specification/experiment.ts'
import { listCheckpoints } from '../../src/run/checkpoint/checkpoint.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { until } from '../support/until.ts'

/** Cells of experiments with real processes on the loopback interface. */

const STEPS = 60
const TOKENS = 2 * STEPS * 4 * 16

function experiment(text: string, changes: object = {}): string {
  return stringify({
    name: 'tiny',
    question: 'Are two peers enough?',
    baseline: 'gossip',
    seeds: 1,
    samples: 4,
    peers: 2,
    run: {
      model: { layers: 1, width: 16, heads: 2, context: 16 },
      data: { paths: [text], partitions: 2 },
      batch: 4,
      steps: STEPS,
      optimizer: { learningRate: 0.01 },
      schedule: { kind: 'constant', warmup: 5 },
      heartbeat: { interval: 0.2, timeout: 4 },
      evaluation: { every: 1000, batches: 2 },
    },
    arms: [{ name: 'gossip', run: { averaging: { every: 5 } } }],
    ...changes,
  })
}

test.serial('runs a cell with real processes and again in virtual time, and reports both', async t => {
  const { folder } = await runFolder(t)
  const [file, directory] = [join(folder, 'tiny.yaml'), join(folder, 'out')]
  // Its peers meet at every step, however short the run.
  const arms = [{ name: 'all-reduce', run: { averaging: { algorithm: 'all-reduce' } } }]
  await writeFile(
    file,
    experiment(join(folder, 'text.txt'), { fidelity: { tolerance: 10 }, baseline: 'all-reduce', arms }),
  )
  const { code, err, last } = await spawnMurmur(t, ['experiment', file, '--directory', directory]).ended
  t.is(code, 0, err)
  const [fidelity, ...rest] = last.fidelity as Fidelity[]
  t.deepEqual(rest, [])
  t.like(fidelity, { arm: 'all-reduce', seed: 1 })
  t.true(fidelity!.lossByTokens.relative < 0.2, JSON.stringify(fidelity))
  t.true(fidelity!.duration.real > 0 && fidelity!.duration.simulated > 0)

  const [real, simulated] = JSON.parse(await readFile(join(directory, 'cells.json'), 'utf8')) as CellRecord[]
  t.deepEqual([real!.arm, simulated!.arm], ['all-reduce, real', 'all-reduce, simulated'])
  for (const { samples, status } of [real!, simulated!]) {
    t.is(status, 'finished')
    t.is(samples[0]!.tokens, 0)
    t.is(samples.at(-1)!.tokens, TOKENS)
    t.true(samples.at(-1)!.lossMean < samples[0]!.lossMean - 0.5)
  }
  t.is(real!.samples[0]!.lossMean, simulated!.samples[0]!.lossMean) // the same parameters to begin with
  t.true(real!.summary.exchanges.ok > 0 && real!.samples.at(-1)!.bytes > 0)
  t.regex(await readFile(String(last.report), 'utf8'), /simulated and real are within/)
  const [run] = await readdir(join(directory, 'real', 'runs'))
  t.is((await readdir(join(directory, 'real', 'runs', run!, 'peer-2', 'checkpoints'))).length, 1)
})

test.serial('a killed peer ends its cell with the reason, and the other peers leave', async t => {
  const { folder } = await runFolder(t)
  const text = experiment(join(folder, 'text.txt')).replace(`steps: ${STEPS}`, 'steps: 1000000')
  const [settings] = parseExperiment(text, 'tiny.yaml').treatments[0]!.candidates
  const directory = join(folder, 'cell')
  const lockOf = (name: string) => runPaths(join(directory, name)).lock
  let victim: Promise<void> | undefined
  // What both begin with is the first sample.
  const begun = async () => {
    for (const name of ['peer-1', 'peer-2']) {
      const { checkpoints } = runPaths(join(directory, name))
      await until(async () => (await listCheckpoints(checkpoints)).length > 0)
    }
  }
  const { outcome } = await realCells(systemClock).run(
    settings!,
    { seed: 1, samples: 1000, timeLimit: 1000 },
    {
      signal: new AbortController().signal,
      directory,
      onProgress: () => {
        victim ??= begun()
          .then(() => lockHolder(lockOf('peer-2')))
          .then(pid => void process.kill(pid!, 'SIGKILL'))
      },
    },
  )
  await victim
  t.is(outcome.status, 'failed')
  t.is(outcome.reason, 'peer-2 was killed by SIGKILL')
  t.true(outcome.samples.length >= 1)
  t.is(await lockHolder(lockOf('peer-1')), undefined)
})

test.serial('real peers follow `compute` and `churn`, and share the steps as simulated ones do', async t => {
  const { folder } = await runFolder(t)
  const text = experiment(join(folder, 'text.txt'), {
    compute: { base: 200, speeds: { 1: 0.25 }, spread: 0, stragglers: { probability: 0 } },
    churn: { up: 1, down: 0.1, share: 0, firstDeath: 3 },
  })
  const [settings] = parseExperiment(text, 'tiny.yaml').treatments[0]!.candidates
  const directory = join(folder, 'cell')
  const { outcome } = await realCells(systemClock).run(
    settings!,
    { seed: 1, samples: 4, timeLimit: 1000 },
    { signal: new AbortController().signal, directory, onProgress() {} },
  )
  t.is(outcome.status, 'finished', outcome.reason)
  const [fast, slow] = await Promise.all(
    ['peer-1', 'peer-2'].map(name => Array.fromAsync(eventsOf(runPaths(join(directory, name)).events))),
  )
  const stepTimes = (events: Recorded[]) => events.flatMap(event => (event.type === 'step' ? event.stepMs : []))
  // A busy machine only lengthens a step.
  t.true(median(stepTimes(slow!)) > 700, `${stepTimes(slow!)}`)
  t.true(stepTimes(fast!).length > STEPS)
  t.is(slow!.filter(event => event.type === 'peer').length, 2) // one from each process
  const last = outcome.samples.at(-1)!
  t.true(last.tokens >= 0.9 * TOKENS && last.trainingLoss! < outcome.samples[0]!.lossMean, JSON.stringify(last))
})

/** Ids of the processes that have the text in their command. */
async function processesOf(text: string): Promise<string[]> {
  const found: string[] = []
  for (const id of (await readdir('/proc')).filter(name => /^\d+$/.test(name))) {
    const command = await readFile(join('/proc', id, 'cmdline'), 'utf8').catch(() => '') // ended meanwhile
    if (command.includes(text)) found.push(id)
  }
  return found
}

const onLinux = process.platform === 'linux' ? test.serial : test.serial.skip
onLinux('all processes end when the experiment is killed', async t => {
  const { folder } = await runFolder(t)
  const file = join(folder, 'tiny.yaml')
  const directory = join(folder, 'killed')
  await writeFile(file, experiment(join(folder, 'text.txt')).replace(`steps: ${STEPS}`, 'steps: 1000000'))
  const parent = spawnMurmur(t, ['experiment', file, '--real', '--directory', directory])
  const runs = join(directory, 'real', 'runs')
  const began = async () => {
    const [run] = await readdir(runs).catch(() => [])
    return run !== undefined && (await listCheckpoints(runPaths(join(runs, run, 'peer-2')).checkpoints)).length > 0
  }
  await until(began)
  t.true((await processesOf(runs)).length > 0)
  parent.kill('SIGKILL')
  await parent.ended
  // Ava's timeout says if one stays.
  await until(async () => (await processesOf(runs)).length === 0)
})

test('refuses settings that need the simulator', async t => {
  const { folder } = await runFolder(t)
  const file = join(folder, 'attacked.yaml')
  await writeFile(file, experiment(join(folder, 'text.txt'), { attack: { kind: 'noise', attackers: 1 } }))
  const { code, err } = await spawnMurmur(t, ['experiment', file, '--real', '--directory', join(folder, 'out')]).ended
  t.is(code, 2)
  t.regex(err, /^murmur: gossip: real processes do not support `attack`; remove it, or --real$/m)
})
