import type { TracedBackend } from '../../../src/compute/engine/engine.ts'
import type { TrainerConfig } from '../../../src/compute/trainer/trainer-config.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { checkSpecification } from '../../../src/run/specification/check.ts'
import { findChromium, launchChromium } from '../../support/browser.ts'
import { inBrowser } from '../../support/in-browser.ts'
import { firstStep } from '../../support/web/one-step.ts'
import { openTrainerPage } from '../../support/web/open-trainer-page.ts'
import { shippedDocuments } from '../../support/web/shipped-documents.ts'
import type { TrainerPage } from '../../support/web/trainer-page.ts'

/** On each backend, a run's file. SwiftShader computes the default model for minutes. */
const RUNS: Readonly<Partial<Record<TracedBackend, object>>> = {
  cpu: {},
  webgpu: { model: { layers: 1, width: 16, heads: 2, context: 16 }, batch: 4 },
}

function configOf(run: object, backend: TracedBackend): TrainerConfig {
  const checked = checkSpecification(run)
  if (!('specification' in checked)) throw new Error('the run is invalid')
  return trainerConfig({ specification: checked.specification, partition: 0 }, { compute: { backend, threads: 1 } })
}

const norm = (values: Float32Array) => Math.sqrt(values.reduce((sum, value) => sum + value * value, 0))

const chromium = findChromium()

inBrowser('a page computes the loss and the gradient that Node computes', async t => {
  await using resources = new AsyncDisposableStack()
  const browser = await launchChromium(chromium!, { webgpu: true })
  resources.defer(() => browser.close())
  const page = await openTrainerPage(browser, resources)
  const documents = await shippedDocuments()
  for (const [backend, run] of Object.entries(RUNS) as [TracedBackend, object][]) {
    const expected = await firstStep(configOf(run, 'cpu'))
    const found = await page.evaluate(
      ([config, documents]) => (globalThis as unknown as TrainerPage).firstStep(config, documents),
      [JSON.stringify(configOf(run, backend)), documents] as const,
    )
    t.is(found.backend, backend)
    const gradient = new Float32Array(Uint8Array.from(Buffer.from(found.gradient, 'base64')).buffer)
    const error = norm(expected.gradient.map((value, i) => value - gradient[i]!)) / norm(expected.gradient)
    t.log(`${backend}: the gradient differs by ${error.toExponential(1)} of its norm`)
    t.true(error < 1e-6, backend)
    t.true(Math.abs(found.loss / expected.loss - 1) < 1e-6, backend)
  }
})

inBrowser('a page whose threads share no memory trains in one', async t => {
  await using resources = new AsyncDisposableStack()
  const browser = await launchChromium(chromium!)
  resources.defer(() => browser.close())
  const page = await openTrainerPage(browser, resources, '0.0.0.0')
  t.false(await page.evaluate('crossOriginIsolated'))
  const started = page.waitForEvent('worker')
  await page.evaluate("void new Worker('/test.js', { type: 'module' })")
  const found = await (await started).evaluate(
    async ([path, config, documents]) => {
      await import(path)
      return await (globalThis as unknown as TrainerPage).firstStep(config, documents)
    },
    ['/test.js', JSON.stringify(configOf(RUNS.webgpu!, 'cpu')), await shippedDocuments()] as const,
  )
  t.true(Number.isFinite(found.loss))
})
