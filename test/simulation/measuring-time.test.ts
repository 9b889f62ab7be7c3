import test, { type ExecutionContext } from 'ava'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { measuringConfig } from '../../src/peer/starting/setup/measuring-config.ts'
import type { JudgeAnswers } from '../../src/peer/training/report/scorecard.ts'
import { dataConfig } from '../../src/run/opening/settle-run.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { expertRun } from '../support/site-experts.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { trainVirtualSwarm, type VirtualSwarmInit } from '../support/virtual-swarm.ts'

process.env.XDG_CACHE_HOME = folderWith({})

/** Times are virtual seconds. A forward pass takes half a step, so a validation of eight batches takes four. */
const [STEP, BATCH, BATCHES, ADVANCE] = [2, 4, 8, 10]

const examples = (first: number, length: number): [string] => [
  fileWith('a.jsonl', jsonl(Array.from({ length }, (_, i) => ({ prompt: `${first + i}`, completion: 'cat' })))),
]
const files = { data: examples(0, 40), validation: examples(100, 1000) }

interface Case {
  settings: { steps?: number | undefined; time?: number; evaluation?: object }
  /** Of four sites. @default a site trains alone */
  algorithm?: 'sparse' | 'pairwise'
  hasExpert?: boolean
  generates?: boolean
  /** The step of the last site, for which the others wait. */
  slowest?: number
  /** The validation loss after so many steps. @default it keeps falling */
  lossAt?(step: number): number
}

/** Fine-tunes with 1,000 validation examples, and returns where each site's time went. */
async function train(t: ExecutionContext, init: Case) {
  const { settings, algorithm, hasExpert, generates, slowest = STEP, lossAt = step => 1 + 100 / (100 + step) } = init
  const base = await tinyModelFolder(t, { layers: 1 })
  const runOf = (expert = false) =>
    expertRun(base, {
      adapter: { rank: 1, expert },
      batch: BATCH,
      evaluation: { batches: BATCHES },
      heartbeat: { interval: 20, timeout: 200 },
      sites: {},
      ...(algorithm && { averaging: { algorithm, every: 20 } }),
      ...settings,
    })
  // A pool's trainers have no expert. Only the time of the further score matters here.
  const pooled = await runOf()
  const { tokenizerContent } = (await dataConfig(pooled, files)).own
  const role = { specification: pooled, partition: 0, tokenizerContent }
  const config = await measuringConfig(role, { compute: { threads: 1 }, ...files })
  const peers: Record<string, VirtualSwarmInit['peers'][string]> = {}
  const sites = [...(algorithm ? 'abcd' : 'a')].map(id => {
    const step = id === 'd' ? slowest : STEP
    const site = { id, step, steps: 0, measuring: 0, beforeSteps: 0, generating: 0, best: [] as (string | undefined)[] }
    const judgeAnswers: JudgeAnswers = async (adapters, { ms }) => {
      site.generating = ms / 1000
      return adapters.map(() => ({ generated: 1, metrics: {} }))
    }
    peers[id] = {
      wrap: (trainer): Trainer => Object.assign(trainer, generates && { judgeAnswers }),
      timed: (graph, time) => ({
        ...graph,
        async lossAndGradients(...batch) {
          // One real gradient gives the sites something to exchange, and more would only slow the test.
          if (site.steps++ === 0) await time.busy(graph.lossAndGradients(...batch))
          await time.sleep(1000 * step)
          return 1
        },
        async evaluate({ sizes }) {
          const seconds = (step / 2) * (sizes!.length / BATCH)
          site.measuring += seconds
          if (site.steps === 0) site.beforeSteps += seconds
          await time.sleep(1000 * seconds)
          return { loss: lossAt(site.steps), metrics: { accuracy: 1 / (1 + lossAt(site.steps)) } }
        },
      }),
      kept: {
        read: async () => undefined,
        writeBest: async ({ progress }) => void site.best.push(progress?.scored?.model),
      },
      reportStore: { baseline: undefined, report: undefined, async writeBaseline() {}, async writeReport() {} },
    }
    return site
  })
  const specification = await runOf(hasExpert)
  const swarm = await trainVirtualSwarm({ specification, config, peers, links: { kind: 'lan' }, seed: 'a' })
  return sites.map(site => {
    const report = swarm.all(site.id, 'report')[0]!
    const { before, after } = report.sites.find(({ id }) => id === site.id)!
    const validated = swarm.all(site.id, 'evaluation').map(({ step }) => step)
    const measuring = site.measuring + site.generating
    const steps = swarm.all(site.id, 'step').at(-1)!.step
    const between = validated.filter(step => step > 0 && step < steps)
    t.log(
      `${site.id}: measures ${((100 * measuring) / (measuring + steps * site.step)).toFixed(1)}%,`,
      `${site.beforeSteps} s before the first step, ${site.generating.toFixed(0)} s of answers;`,
      `${after?.count} examples, ${between.length} validations, ${site.best.length} best models`,
    )
    return { ...site, steps, measuring, between, before, after, bestModel: report.bestModel }
  })
}

const CASES: Case[] = [
  ...[300, 1000, 10_000].flatMap(steps =>
    ([undefined, 'sparse', 'pairwise'] as const).map(algorithm => ({
      settings: { steps },
      ...(algorithm && { algorithm }),
    })),
  ),
  { settings: { steps: 1000 }, generates: true },
  { settings: { steps: 1000 }, algorithm: 'sparse', hasExpert: true, generates: true },
  { settings: { steps: 1000 }, algorithm: 'pairwise', slowest: 3 * STEP },
  { settings: { steps: undefined, time: 2000 }, generates: true },
  { settings: { steps: undefined, time: 2000 }, algorithm: 'sparse' },
]

for (const init of CASES) {
  test.serial(`measuring takes a tenth of the time: ${JSON.stringify(init)}`, async t => {
    const sites = await train(t, init)
    for (const { step, steps, measuring, beforeSteps, generating, between, before, after, best } of sites) {
      const [stepping, validation] = [steps * step, (BATCHES * step) / 2]
      // Nothing is cached here, so the first and last validations come on top of the report's least scores, each of
      // which also repeats its first batch.
      const [scores, ends] = [init.hasExpert ? 3 : 2, init.algorithm === 'pairwise' ? 3 : 2]
      const least = scores * (validation + step / 2) + ends * validation
      // Under a deadline, a site can only estimate its number of steps.
      const most = stepping / 9 + ADVANCE + (init.settings.time ? step : 0)
      t.true(measuring - least <= most, `${measuring} s beside ${stepping} s of steps`)
      t.true(beforeSteps <= 0.025 * stepping + validation, `${beforeSteps} s before the first step`)
      t.true(before!.count! >= BATCH * BATCHES)
      t.is(after!.count, before!.count)
      t.true(between.length >= Math.max(3, steps / 200), `validations at ${between}`)
      t.true(best.length >= 2 + Math.max(3, steps / 200), `${best.length} best models`)
      t.deepEqual(best, sites[0]!.best)
      if (init.generates) t.true(generating >= 0.02 * stepping)
    }
  })
}

for (const algorithm of [undefined, 'sparse', 'pairwise'] as const) {
  test.serial(`a short run that overfits delivers an earlier model: ${algorithm ?? 'alone'}`, async t => {
    const lossAt = (step: number): number => Math.max(3 - step / 10, 0.5 + step / 50)
    const sites = await train(t, { settings: { steps: 100 }, lossAt, ...(algorithm && { algorithm }) })
    for (const { bestModel, best } of sites) {
      t.true(best.length > 1)
      t.is(bestModel, sites[0]!.best.at(-1))
    }
  })
}

for (const [evaluation, expected] of [
  [{ every: 10 }, Array.from({ length: 29 }, (_, i) => 10 * (i + 1))],
  [{ batches: 100, every: 100 }, [100, 200]],
  [{ batches: 100, patience: 5 }, [100, 200]],
] as const) {
  test.serial(`validations that the user asks for are all made: ${JSON.stringify(evaluation)}`, async t => {
    const [site] = await train(t, { settings: { steps: 300, evaluation } })
    t.deepEqual(site!.between, [...expected])
  })
}
