/**
 * Claim: a training step in a page on the processor takes at most three times as long as in Node. The same trainer on one thread each, in
 * turns. Prints the median of every turn's ratio, of the clock and of processor time, which a busy machine disturbs less.
 *
 *   npx node experiments/training/browser-step.ts --preset small --threads 1 --turns 10
 */
import { parseArgs } from 'node:util'
import { type BenchmarkPreset, benchmarkPresets } from '../../src/compute/engine/benchmark.ts'
import { workerTrainer } from '../../src/compute/trainer/worker-trainer.ts'
import { median } from '../../src/core/math/median.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'
import { checkSpecification } from '../../src/run/specification/check.ts'
import { findChromium, launchChromium } from '../../test/support/browser.ts'
import { openTrainerPage } from '../../test/support/web/open-trainer-page.ts'
import { shippedDocuments } from '../../test/support/web/shipped-documents.ts'
import type { TrainerPage } from '../../test/support/web/trainer-page.ts'

const { values: options } = parseArgs({
  options: {
    preset: { type: 'string', default: 'small' },
    threads: { type: 'string', default: '1' },
    steps: { type: 'string', default: '3' },
    turns: { type: 'string', default: '10' },
  },
})
const steps = Number(options.steps)

const { model, batch } = benchmarkPresets[options.preset as BenchmarkPreset]
const { vocabulary: _, ...sizes } = model // that of the text
const checked = checkSpecification({ model: sizes, batch })
if (!('specification' in checked)) throw new Error('Expected a preset that a run can have')
const config = trainerConfig(
  { specification: checked.specification, partition: 0 },
  { compute: { backend: 'cpu', threads: Number(options.threads) } },
)

await using resources = new AsyncDisposableStack()
const browser = await launchChromium(findChromium()!)
resources.defer(() => browser.close())
const page = await openTrainerPage(browser, resources)
await page.evaluate(([config, documents]) => (globalThis as unknown as TrainerPage).openTrainer(config, documents), [
  JSON.stringify(config),
  await shippedDocuments(),
] as const)
const trainer = await workerTrainer(config)
resources.defer(() => trainer.close())
const system = await browser.newBrowserCDPSession()

interface Turn {
  ms: number
  processorMs: number
}

/** Of all pages, in seconds. */
async function browserSeconds(): Promise<number> {
  const { processInfo } = await system.send('SystemInfo.getProcessInfo')
  return processInfo.reduce((sum, { type, cpuTime }) => sum + (type === 'renderer' ? cpuTime : 0), 0)
}

async function inPage(): Promise<Turn> {
  const before = await browserSeconds()
  const times = await page.evaluate(count => (globalThis as unknown as TrainerPage).takeSteps(count), steps)
  return { ms: median(times), processorMs: (1000 * ((await browserSeconds()) - before)) / steps }
}

let made = 0
async function inNode(): Promise<Turn> {
  const before = process.cpuUsage()
  const times: number[] = []
  made += steps
  await trainer.run(made, ({ stepMs }) => times.push(stepMs), new AbortController().signal)
  const { user, system } = process.cpuUsage(before)
  return { ms: median(times), processorMs: (user + system) / 1000 / steps }
}

const turns: { page: Turn; node: Turn }[] = []
for (let turn = 0; turn <= Number(options.turns); turn++) turns.push({ page: await inPage(), node: await inNode() })
const of = (value: (turn: (typeof turns)[number]) => number) => median(turns.slice(1).map(value)) // the first warms up
console.log(
  JSON.stringify({
    ...options,
    nodeMs: of(({ node }) => node.ms),
    pageMs: of(({ page }) => page.ms),
    ratio: of(({ page, node }) => page.ms / node.ms),
    processorRatio: of(({ page, node }) => page.processorMs / node.processorMs),
  }),
)
