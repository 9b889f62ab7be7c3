import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { metricsPage } from '../../../src/dashboard/metrics/metrics-page.ts'
import { RunDirectorySource } from '../../../src/dashboard/sources/run-directory-source.ts'
import { buildTrainer, readCheckpoint, systemClock, writeCheckpoint } from '../../../src/index.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { loadSpecification } from '../../../src/run/specification/load.ts'
import { dashboardUnderTest } from '../../support/dashboard-requests.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'
import { runFolder } from '../../support/run-folder.ts'

const STORED = join(import.meta.dirname, '../../fixtures/stored')
const SWARM = join(STORED, 'formats/swarm')
const { signal } = new AbortController()

test('status --json, the API, its stream and the metrics have the names of 0.1', async t => {
  const source = new RunDirectorySource({ clock: systemClock }, { path: SWARM })
  t.teardown(() => source.stop())
  await source.start(signal)
  const { ask, listen } = await dashboardUnderTest(t, source, { metrics: metricsPage() })
  const get = async (path: string) => JSON.parse((await ask(path)).body)
  const same = (former: unknown, today: unknown): void => {
    t.is(typeof former, 'number')
    t.is(former, today)
  }
  const status = JSON.parse((await murmurInProcess('status', SWARM, '--json').ended).stdout)
  const snapshot = await (await listen('/api/stream')).next()
  for (const { peers, edges, totals } of [
    status,
    await get('/api/state'),
    snapshot?.event === 'snapshot' && snapshot.data.state,
  ]) {
    same(peers[0].heardAt, peers[0].lastSeenAt)
    same(peers[0].disagreement, peers[0].consensusDistance)
    same(edges[0].disagreement, edges[0].consensusDistance)
    same(edges[0].begunByA, edges[0].initiatedByA)
    same(totals.silent, totals.lost)
    same(totals.departed, totals.left)
  }
  const run = await get('/api/run')
  same(run.silentAfterMs, run.lostAfterMs)
  same(run.thresholds.disagreementGrowth, run.thresholds.consensusDistanceGrowth)
  const { body } = await ask('/metrics')
  const metric = (name: string): number => Number(new RegExp(`^murmur_peer_${name}\\{.* (\\S+)$`, 'm').exec(body)![1])
  same(metric('disagreement'), metric('consensus_distance'))
  same(metric('heard_timestamp_seconds'), metric('last_seen_timestamp_seconds'))
})

test.serial('--backend wasm generates on the CPU, with a notice', async t => {
  const generate = (backend: string) =>
    murmurInProcess(
      'generate',
      join(STORED, '46fdce2/run'),
      '--prompt',
      'The ',
      '--tokens',
      '8',
      '--temperature',
      '0',
      '--backend',
      backend,
    ).ended
  const { stdout, stderr } = await generate('wasm')
  t.regex(stderr, /wasm backend was removed; cpu is used instead/)
  t.is(stdout, (await generate('cpu')).stdout)
})

const MODEL = `
import * as tf from '@tensorflow/tfjs'
import { crossEntropy, normal, zeros } from 'murmuration'
export const init = ({ vocabulary }) => [
  { name: 'weight', group: 1, shape: [4, vocabulary], initialize: normal(0.1) },
  { name: 'embedding', group: 0, shape: [vocabulary, 4], initialize: normal(0.1) },
  { name: 'bias', group: 1, shape: [vocabulary], initialize: zeros },
]
export const loss = ({ embedding, weight, bias }, { inputs, targets }) =>
  crossEntropy(tf.add(tf.matMul(tf.gather(embedding, tf.reshape(inputs, [-1])), weight), bias), tf.reshape(targets, [-1]))
`

test.serial('a program and a model file written for 0.1 train, save and restore', async t => {
  const { folder, yaml } = await runFolder(t, { model: { module: './model.mjs' }, shards: 3 })
  await writeFile(join(folder, 'model.mjs'), MODEL)
  const { specification, model } = await loadSpecification(yaml)
  const config = trainerConfig({ specification, partition: 0 }, { model, compute: { backend: 'wasm', threads: 1 } })
  const notices: string[] = []
  const trainer = await buildTrainer(
    { ...config, optimizer: { kind: 'adamw', learningRate: 0.01 } },
    { onNotice: ({ from, to }) => notices.push(`${from} ${to}`) },
  )
  t.teardown(() => trainer.close())
  const { tensors, shards, length } = trainer.layout
  t.deepEqual(notices, ['wasm cpu'])
  t.deepEqual(
    tensors.map(({ name, group }) => `${name} ${group}`),
    ['embedding 0', 'weight 1', 'bias 1'],
  )
  t.is(shards.length, 2)

  await trainer.run(2, () => {}, signal)
  const saved = await trainer.save()
  t.true(saved.parameters.every(Number.isFinite))
  const optimizer = { moment1: new Float32Array(length).fill(1), moment2: new Float32Array(length).fill(2) }
  const state = { ...saved, optimizer, tensors, tokens: 0, runId: 'run', specification: '{}' }
  const { path } = await writeCheckpoint(join(folder, 'checkpoints'), state, { keep: 1 })
  t.is((await readCheckpoint(path)).state.optimizer.moment2!.values.at(-1), 2)
  await trainer.restore(state as never) // as JavaScript would
  t.is((await trainer.save()).optimizer.moment2!.values.at(-1), 2)
})
