import test from 'ava'
import { planText } from '../../../../src/cli/results/plan-text.ts'

const described = { peers: [{ speed: 1, memory: 1e9 }], links: { bandwidth: 100, latency: 25 } }

for (const [chosen, lines] of [
  ['whole', ['* recommended: a full replica on every peer, which is the default', '  Why']],
  ['experts: 2', ['* recommended: model: {experts: 2} in run.yaml', '  Why']],
  ['slices: 2', ['* recommended: slices: 2 in run.yaml', '  Why']],
  [null, []],
] as const) {
  test(`advice, reason and notes follow the table where the choice is ${chosen}`, t => {
    const text = planText({ forms: [], chosen, reason: 'Why', notes: ['A note'] }, described)
    t.deepEqual(text.split('\n').slice(2), [...lines, 'A note'])
  })
}
