import test from 'ava'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { countsKey, retireLogs } from '../../../../src/core/events/log-counts.ts'
import type { MissingReason } from '../../../../src/core/events/run-report.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { remedyFor } from '../../../../src/peer/ending/remedy.ts'
import { type Holder, prevailing } from '../../../../src/peer/member/claim.ts'
import { objectionTo } from '../../../../src/peer/recovery/vet-model.ts'
import { missingReason } from '../../../../src/run/records/report-schema.ts'

const { signal } = new AbortController()
const layout = layoutParameters([{ name: 't', shape: [1000], part: 'blocks-0' }], 1)

/** A trainer whose loss is the mean size of its parameters: the best ones are zero. */
function trainerOf(values: Float32Array): Trainer {
  const trainer: Pick<Trainer, 'layout' | 'description' | 'adopt' | 'restore' | 'save' | 'evaluate'> = {
    layout,
    description: { backend: 'test', threads: 1, data: '', dataShare: 1, tokensPerStep: 64 },
    adopt: async parameters => values.set(parameters),
    restore: async ({ parameters }) => values.set(parameters),
    save: async () => ({
      parameters: values.slice(),
      step: 100,
      optimizerAge: 0,
      optimizer: {},
      batches: [0, 0, 0, 0],
    }),
    evaluate: async () => ({
      loss: 1 + values.reduce((sum, value) => sum + Math.abs(value), 0) / 1000,
      step: 100,
      tokens: 1,
      metrics: {},
    }),
  }
  return trainer as Trainer
}

async function passes(
  theirs: number,
  { hasOwnData = false, evaluates = true, needsProof = false } = {},
): Promise<boolean> {
  const trainer = trainerOf(new Float32Array(1000).fill(0.5))
  const init = { own: await trainer.save(), hasOwnData, needsProof }
  const judge = evaluates ? trainer : { ...trainer, evaluate: undefined }
  return (await objectionTo(judge, new Float32Array(1000).fill(theirs), init, signal)) === undefined
}

test('a peer that comes back keeps its own parameters if they are clearly better', async t => {
  t.deepEqual([await passes(3), await passes(0.1)], [false, true])
})

test('a site with its own data refuses only a model that is both unrelated and worse', async t => {
  const site = { hasOwnData: true }
  t.deepEqual(
    [await passes(3, site), await passes(-0.1, site), await passes(-3, site), await passes(30, site)],
    [true, true, false, false],
  )
  const blind = { ...site, evaluates: false, needsProof: true }
  t.deepEqual([await passes(3, blind), await passes(-0.1, blind)], [true, false])
})

test('a rollback outranks work, work a head count, and a head count the rest', t => {
  const holder = (peer: string, steps: number, rollbacks = 0): Holder => ({
    ...{ peer, lineage: peer, step: steps, tolerance: 0, wasLevel: false, refuses: [] },
    version: { rollbacks, position: steps, sites: { a: { steps } } },
  })
  const winners = (lone: Holder): string =>
    prevailing([[lone], [holder('b', 500), holder('c', 500)]])
      .map(({ peer }) => peer)
      .join('')
  t.deepEqual([holder('a', 505), holder('a', 600), holder('a', 10, 1)].map(winners), ['bc', 'a', 'a'])
})

test('a majority prevails over the site that it left behind, unless it is repeating its own steps', t => {
  const holder = (peer: string, sites: Holder['version']['sites']): Holder => ({
    ...{ peer, lineage: peer, step: 0, tolerance: 0, wasLevel: false, refuses: [] },
    version: { rollbacks: 0, position: 0, sites },
  })
  const winner = (steps: number, isLeftBehind: boolean, claimsMajority = false): string => {
    const parted = { steps: 100, isLeftBehind: claimsMajority }
    const fast = holder('c', { a: parted, b: parted, c: { steps: 5000 } })
    const sites = { a: { steps }, b: { steps }, c: { steps: 20, isLeftBehind } }
    return prevailing([[fast], [holder('a', sites), holder('b', sites)]])[0]!.peer
  }
  t.deepEqual([winner(101, true), winner(101, true, true), winner(101, false), winner(50, true)], [...'aacc'])
})

test('sites that retire different logs still name one model alike', t => {
  const entries = Array.from({ length: 600 }, (_, i) => [String(i).padStart(16, 'a'), i + 1] as const)
  const [a, b, c] = [entries, entries.toReversed(), entries.slice(1)].map(each => {
    const held = { base: '0', counts: Object.fromEntries(each) }
    retireLogs(held, 10)
    return held
  })
  t.is(Object.keys(a!.counts).length, 10)
  t.is(countsKey(a!), countsKey(b!))
  t.not(countsKey(a!), countsKey(c!))
})

test('a remedy follows the cause, and repeats no option that was given', t => {
  const remedy = (reason: MissingReason, quorum: number): string => {
    const site = { peer: 'b', name: 'b' }
    const result = { model: '', finalMean: true, sharedWith: [site], notSharedWith: [], missing: [{ ...site, reason }] }
    const plan = { isOwnLoop: true, pace: { mode: 'paced', sites: 'needed' } } as const
    return remedyFor(result, { plan, ending: { expectsMean: true }, specification: {}, quorum })!
  }
  t.regex(remedy('late', 1), /wait_for=2/)
  for (const reason of missingReason.options) t.notRegex(remedy(reason, 2), /wait_for|total_steps/)
})
