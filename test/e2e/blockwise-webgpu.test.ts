import { adaptedOnDisk, examples, largestError, stepOf, textBatch } from '../support/blockwise.ts'
import { needs } from '../support/prerequisites.ts'
import { webgpuProblem } from '../support/software-vulkan.ts'

const onWebgpu = needs(await webgpuProblem())

for (const [name, context, batch] of [
  ['examples', 32, examples],
  ['long text', 1024, textBatch(1024)],
] as const) {
  onWebgpu(`${name}: block by block on webgpu equals one graph on the CPU`, async t => {
    const { model } = await adaptedOnDisk({ layers: 2, heads: 2, keyValueHeads: 1, inner: 24, context })
    const found = await stepOf(model, batch, { backend: 'webgpu', plan: { weights: model.frozen, recomputes: true } })
    const error = largestError(found, await stepOf(model, batch))
    t.true(error < 1e-4, `${error}`)
  })
}
