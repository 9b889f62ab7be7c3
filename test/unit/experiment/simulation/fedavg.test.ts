import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { drawSites } from '../../../../src/experiment/simulation/fedavg.ts'
import { localBatches } from '../../../../src/experiment/simulation/fedavg-client.ts'
import { experimentOf, idxFiles, runSmall } from '../../../support/small-experiments.ts'

const [images, labels] = idxFiles(200, 'train')
const data = { kind: 'images', images, labels }
const run = {
  model: { kind: 'mlp', hidden: [8] },
  data,
  batch: 6,
  optimizer: { kind: 'sgd', momentum: 0, learningRate: 0.5 },
  schedule: { kind: 'constant' },
  gradientClip: 0,
}

test('a round draws its share of the sites from the seed, and at least one', t => {
  const drawn = (share: number, seed: number) => drawSites(100, share, random(seed))
  t.is(new Set(drawn(0.1, 1)).size, 10)
  t.deepEqual(drawn(0.1, 1), drawn(0.1, 1))
  t.notDeepEqual(drawn(0.1, 1), drawn(0.1, 2))
  t.is(drawn(0, 1).length, 1)
})

test('a local epoch has every example once, in an order of its own', t => {
  const examples = (count: number) => ({ count, batch: (rows: readonly number[]) => ({ rows: Int32Array.from(rows) }) })
  const rowsOf = (count: number, epochs: number) =>
    [...localBatches(examples(count), { size: 4, epochs }, random(1))].flatMap(({ rows }) => [...rows!])
  const rows = rowsOf(8, 2)
  for (const epoch of [rows.slice(0, 8), rows.slice(8)]) t.deepEqual(epoch.toSorted(), [0, 1, 2, 3, 4, 5, 6, 7])
  t.notDeepEqual(rows.slice(0, 8), rows.slice(8))
  t.is(new Set(rowsOf(7, 1)).size, 7)
})

test('with one batch a site and all sites, a round is a step on the pooled data', async t => {
  const lossesOf = async (peers: number) => {
    const { records } = await runSmall({ peers, fedavg: {}, run: { ...run, batch: 180 / peers, steps: 3 } })
    return records[0]!.samples.map(({ lossMean }) => lossMean)
  }
  const pooled = await lossesOf(1)
  const federated = await lossesOf(4)
  t.is(federated.length, 4)
  t.true(pooled[3]! < pooled[0]! - 0.01)
  for (const [i, loss] of pooled.entries()) t.true(Math.abs(loss - federated[i]!) < 1e-5, `round ${i}`)
})

test('targets, figures and CSV files count averaging rounds', async t => {
  const { records, summary, read } = await runSmall({
    measure: 'rounds to target accuracy',
    target: 0.9,
    samples: 3,
    peers: 5,
    run: { ...run, steps: 48 },
    arms: [
      { name: 'FedAvg', fedavg: { share: 0.4, epochs: 2 } },
      { name: 'local', run: { steps: 6, averaging: { algorithm: 'local-sgd', every: 2 } } },
      { name: 'gossip', run: { steps: 3 } },
    ],
  })
  const [fedavg, local, gossip] = records.map(({ samples }) => samples)
  // Two of five sites pass twice over their 36 images, and each moves the model's 107 parameters both ways.
  t.deepEqual(
    fedavg!.map(({ rounds, tokens, bytes }) => [rounds, tokens, bytes]),
    Array.from({ length: 11 }, (_, round) => [round, round * 2 * 2 * 36, round * 2 * 2 * 4 * 107]),
  )
  t.deepEqual(
    local!.map(({ rounds }) => rounds),
    [0, 1, 2, 3],
  )
  t.is(gossip!.at(-1)!.rounds, undefined)
  const rounds = fedavg!.findIndex(({ metrics }) => metrics!.accuracy! >= 0.9)
  t.true(rounds > 1)
  t.regex(
    summary.answer,
    new RegExp(
      `FedAvg reached .* after ${rounds} averaging rounds; without averaging rounds: gossip .accuracy at equal images: .* points`,
    ),
  )
  t.deepEqual(summary.figures, ['figures/metric-accuracy-rounds.svg'])
  const [titles, first] = (await read('summary.csv')).split('\n').map(line => line.split(','))
  t.is(first![titles!.indexOf('roundsToTarget')], `${rounds}`)
  const [columns, ...rows] = (await read('records.csv')).split('\n').map(line => line.split(','))
  t.deepEqual(
    rows.slice(0, 2).map(row => row[columns!.indexOf('rounds')]),
    ['0', '1'],
  )
})

test('what only a mesh can do is refused by name', t => {
  const refused = (keys: object, message: RegExp) => t.throws(() => experimentOf({ fedavg: {}, ...keys }), { message })
  refused({ churn: { up: 1, down: 1 } }, /`churn` to be left out with `fedavg`/)
  refused({ run: { stages: 2 } }, /`fedavg` to be left out with a model in stages/)
  refused({ command: 'x', run: { steps: 1 } }, /`fedavg` to be left out with a `command`/)
  refused({ fedavg: { share: 10 } }, /`fedavg.share` to be/)
  refused({ run: { fedavg: {} } }, /`run.fedavg` to be beside `run`/)
})
