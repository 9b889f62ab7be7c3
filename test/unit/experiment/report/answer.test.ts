import test from 'ava'
import type { CellRecord } from '../../../../src/experiment/cell-record.ts'
import type { ReportSpecification } from '../../../../src/experiment/report/report-specification.ts'
import { type ReportInit, renderReport, renderSummary } from '../../../../src/experiment/report/write-report.ts'

interface Run {
  /** Final losses, one for each seed. */
  losses: readonly number[]
  conditions?: CellRecord['conditions']
  failed?: boolean
  /** Tokens, seconds and bytes at the end. @default 10 */
  spent?: number
  /** @default it sends no bytes */
  sends?: boolean
}

/** Made-up runs that all spend the same; arms differ in the losses at their end. */
function reportOf(arms: Record<string, Run | readonly Run[]>, changes: Partial<ReportSpecification> = {}): ReportInit {
  const seeds = Array.from(
    {
      length: Math.max(
        ...Object.values(arms)
          .flat()
          .map(run => run.losses.length),
      ),
    },
    (_, i) => i,
  )
  const records = Object.entries(arms).flatMap(([arm, runs]) =>
    [runs].flat().flatMap(run => run.losses.map((loss, seed) => cell(arm, seed, loss, run))),
  )
  const [baseline] = Object.keys(arms)
  const specification = { name: 'x', question: 'x?', text: '', arms: Object.keys(arms), baseline: baseline!, seeds }
  return { specification: { ...specification, ...changes }, records }
}

const say = (...runs: Parameters<typeof reportOf>): string => renderSummary(reportOf(...runs)).answer

function cell(
  arm: string,
  seed: number,
  loss: number,
  { conditions = {}, failed = false, spent = 10, sends = false }: Run,
): CellRecord {
  const rest = { consensusDistance: 1, relativeConsensusDistance: loss / 1000 }
  const sample = (spent: number, lossMean: number) => ({
    ...rest,
    tokens: spent,
    time: spent,
    bytes: sends ? spent : 0,
    metrics: { accuracy: 1 - lossMean / 8, val_rmse: lossMean, Accuracy: 0, '../f1': 0 },
    lossMean,
    lossOfPeersMean: lossMean,
    lossOfWorstPeer: lossMean,
  })
  return {
    format: 1,
    experiment: 'x',
    arm,
    seed,
    conditions,
    status: failed ? 'failed' : 'finished',
    ...(failed && { reason: 'lost' }),
    samples: [sample(0, 5), sample(spent, loss)],
    summary: {
      staleness: { counts: [], total: 0, max: 0 },
      exchanges: { tried: 0, ok: 0, failed: {} },
      idleShare: 0,
      bytesPerPeerPerStep: 0,
      bytesPerToken: 0,
      wallSeconds: 1,
    },
    versions: { murmur: 'test' },
  }
}

const slow = { losses: [2.5, 2.6, 2.4] }
const clear = { losses: [2.0, 2.1, 1.92] }
const near = { losses: [2.52, 2.55, 2.42] }

test('names the best arm and its lead over the baseline with the interval', t => {
  const lead = '0.49 nats [0.46, 0.52] below sync (3 seeds).'
  t.is(say({ sync: slow, gossip: clear }), `Gossip has the lowest loss at equal tokens: ${lead}`)
  t.is(
    say({ sync: slow, gossip: clear }, { measure: 'loss at equal time' }),
    `Gossip has the lowest loss at equal time: ${lead}`,
  )
})

test('the best arm may be the baseline: its lead is over the next', t => {
  const sentence = 'Sync has the lowest loss at equal tokens: 0.49 nats [0.46, 0.52] below gossip (3 seeds).'
  t.is(say({ sync: clear, none: { losses: [4, 4, 4] }, gossip: slow }), sentence)
})

test('claims no difference that the interval does not show', t => {
  t.is(
    say({ sync: slow, int8: near }),
    'No difference in loss at equal tokens could be shown between int8 and sync: −0.003 nats [−0.104, 0.097] (3 seeds).',
  )
  t.regex(say({ sync: slow, int8: near }, { margin: 0.5 }), /, less than the margin of 0\.5 \(3 seeds\)\.$/)
  t.is(
    say({ sync: slow, gossip: clear, other: { losses: [2.06, 2.05, 1.95] } }),
    'Gossip has the lowest loss at equal tokens: 0.49 nats [0.46, 0.52] below sync, but no difference to other could be shown (3 seeds).',
  )
})

test('a single seed has no interval, and the answer says what that means', t => {
  t.is(
    say({ sync: { losses: [2.5] }, gossip: { losses: [2] } }),
    'Gossip has the lowest loss at equal tokens: 0.50 nats below sync (one seed, so it may be chance).',
  )
})

test('an exact tie of a single seed has no winner', t => {
  t.regex(say({ sync: { losses: [2] }, gossip: { losses: [2] } }), /^No difference in loss at equal tokens/)
})

test('a tie among the best keeps their lead over the baseline', t => {
  t.is(
    say({ sync: { losses: [2.5] }, gossip: { losses: [2] }, twin: { losses: [2] } }),
    'Gossip has the lowest loss at equal tokens: 0.50 nats below sync, but no difference to twin could be shown (one seed, so it may be chance).',
  )
})

test('an arm alone gets its value', t => {
  t.is(say({ FedAvg: slow }, { measure: 'accuracy' }), 'FedAvg finished with accuracy 68.75% (3 seeds).')
})

test('an accuracy that a script reports in per cent is not scaled again', t => {
  t.is(say({ own: { losses: [-692] } }, { measure: 'accuracy' }).split(' (')[0], 'Own finished with accuracy 87.5000')
})

test('no arm is called the best beside a failed run', t => {
  t.is(
    say({ sync: slow, other: near, gossip: [{ losses: [1.1, 1.1] }, { losses: [0, 0, 1.1], failed: true }] }),
    'No arm can be ranked, because not every run of gossip finished (3 seeds).',
  )
  t.is(
    say({ sync: slow, gossip: clear }, { target: 1, measure: 'time to target' }),
    'No arm reached the target loss in every run (3 seeds).',
  )
})

test('an unfinished experiment says how much of it the answer rests on', t => {
  t.is(say({}, { arms: ['sync'], baseline: 'sync', seeds: [0] }), 'No cell has finished yet.')
  t.regex(
    say({ sync: slow, gossip: clear }, { seeds: [0, 1, 2, 3] }),
    /^After 6 of 8 cells: gossip has the lowest loss/,
  )
  t.regex(
    say({ sync: { losses: [2] }, gossip: { losses: [1] } }, { arms: ['sync', 'gossip', 'other'] }),
    /^After 2 of 3 cells: gossip .* \(one seed, so it may be chance\)\.$/,
  )
})

test('under several conditions it answers each in turn', t => {
  const under = (downtime: string, run: Run) => ({ ...run, conditions: { downtime } })
  const arms = { sync: [under('0%', slow), under('30%', slow)], gossip: [under('0%', near), under('30%', clear)] }
  t.is(
    say(arms),
    '0% downtime: no difference in loss at equal tokens could be shown between gossip and sync: −0.003 nats [−0.104, 0.097] (3 seeds).\n30% downtime: gossip has the lowest loss at equal tokens: 0.49 nats [0.46, 0.52] below sync (3 seeds).',
  )
  const three = { sync: [...arms.sync, under('10%', slow)], gossip: [...arms.gossip, under('10%', clear)] }
  t.deepEqual(say(three).match(/^\d+%/gm), ['0%', '10%', '30%'])
  const named = ['equal peers', 'straggler'].map(label => ({ ...slow, conditions: { case: label } }))
  t.regex(say({ sync: named }), /^Case “equal peers”: sync .*\nCase “straggler”: sync /)
  t.is(
    say(arms, { across: { downtime: ['0%', '30%'] } }),
    'With 30% downtime instead of 0%, the loss at equal tokens changes for gossip (−0.49 nats [−0.58, −0.40]); no change could be shown for sync (0.0 nats [0.0, 0.0]) (3 seeds).',
  )
})

test('between conditions, each label of a second condition gets its answer', t => {
  const gossip = ['lan', 'wan'].flatMap(links => [
    { ...slow, conditions: { churn: 'no', links } },
    { ...clear, conditions: { churn: 'yes', links } },
  ])
  t.deepEqual(say({ gossip }, { across: { churn: ['no', 'yes'] } }).match(/With churn yes, links \w+/g), [
    'With churn yes, links lan',
    'With churn yes, links wan',
  ])
})

test('between conditions, losses are compared at what the runs under both spent', t => {
  const under = (peers: string, run: Run) => ({ ...run, conditions: { peers } })
  // The loss falls by 0.1 with each token, whatever the number of peers.
  const arms = {
    gossip: [under('4', { losses: [4, 4.1, 3.9], spent: 10 }), under('16', { losses: [1, 1.4, 0.6], spent: 40 })],
  }
  t.regex(
    say(arms, { across: { peers: ['4', '16'] } }),
    /^With 16 peers instead of 4, no change of the loss at equal tokens could be shown for gossip/,
  )
})

test('between conditions, an arm with failed runs is named and not compared', t => {
  const under = (churn: string, run: Run) => ({ ...run, conditions: { churn } })
  const lost = [under('yes', { losses: [1.1, 1.1] }), under('yes', { losses: [0, 0, 1.1], failed: true })]
  const arms = { sync: [under('no', slow), ...lost], gossip: [under('no', slow), under('yes', clear)] }
  t.is(
    say(arms, { across: { churn: ['no', 'yes'] } }),
    'With churn yes instead of no, the loss at equal tokens changes for gossip (−0.49 nats [−0.52, −0.46]); not compared, because not every run finished: sync (3 seeds).',
  )
})

test('a noisy best arm does not hide a difference that the table shows', t => {
  t.is(
    say({ sync: clear, gossip: slow, pooled: { losses: [1, 2.6, 2] } }),
    'No arm could be shown to have the lowest loss at equal tokens; gossip (+0.49 nats [0.46, 0.52]) differs from sync (3 seeds).',
  )
})

test('a metric can be the measure, in its own direction', t => {
  const arms = { sync: slow, gossip: clear }
  t.is(
    say(arms, { measure: 'accuracy' }),
    'Gossip has the highest accuracy at equal tokens: 6.2 points [5.8, 6.5] above sync (3 seeds).',
  )
  t.regex(say(arms, { measure: 'val_rmse at equal time' }), /^Gossip has the lowest val_rmse at equal time/)
  t.regex(say(arms, { measure: 'accuracy', better: 'lower' }), /^Sync has the lowest accuracy/)
  const { rows } = renderSummary(reportOf(arms, { measure: 'accuracy' }))
  t.deepEqual(rows[1]!.slice(2, 4), ['74.92%', '+6.17 points [+5.81, +6.53]'])
})

test("a script's metrics reach tables, figures and CSV, and its loss has no unit", t => {
  const files = renderReport(reportOf({ sync: { losses: [4] }, gossip: { losses: [2] } }, { command: 'x', margin: 1 }))
  const lastOf = (file: string, title: string): string | undefined => {
    const rows = files
      .get(file)!
      .trim()
      .split('\n')
      .map(line => line.split(','))
    return rows.at(-1)![rows[0]!.indexOf(title)]
  }
  t.is(lastOf('records.csv', 'metrics.accuracy'), '0.75')
  t.is(lastOf('summary.csv', 'metrics.accuracy.difference_time'), '0.25')
  t.regex(files.get('report.html')!, /<td>75.00%<\/td><td>\+25.00 points/)
  t.notRegex(files.get('report.html')!, /nats/)
  t.is([...files.keys()].filter(path => /^figures\/metric-[^/]*-time(_\d+)?.svg$/.test(path)).length, 4)
})

test('a pooled arm that ends early does not shorten equal time', t => {
  const arms = {
    sync: { ...slow, sends: true },
    gossip: { ...clear, sends: true },
    pooled: { losses: [3, 3, 3], spent: 1 },
  }
  t.is(
    say(arms, { measure: 'loss at equal time' }),
    'Gossip has the lowest loss at equal time: 0.49 nats [0.46, 0.52] below sync; final values stand for pooled, which had ended earlier (3 seeds).',
  )
})

test("a wide interval neither rounds a difference to zero nor leaves an accuracy's range", t => {
  const report = reportOf({ sync: { losses: [7, 5] }, star: { losses: [6.875, 4.625] } }, { measure: 'accuracy' })
  t.regex(renderSummary(report).answer, /: \+3\.1 points \[−16\.7, 23\.0\]/)
  t.true(renderReport(report).get('report.html')!.includes('25.00% [0.00%, 100.00%]'))
})
