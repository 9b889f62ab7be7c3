import { adaptedOnDisk, examples, largestError, stepOf, textBatch } from '../support/blockwise.ts'
import { needs } from '../support/prerequisites.ts'
import { webgpuProblem } from '../support/software-vulkan.ts'

const onWebgpu = needs(await webgpuProblem())

for (const [name, layers, context, batch, vocabulary] of [
  ['examples', 2, 32, examples],
  // Several blocks and a head in chunks are tested above. With this many tokens they take a software driver minutes.
  ['long text', 1, 1024, textBatch(1024, 101), 101],
] as const) {
  onWebgpu(`${name}: block by block on webgpu equals one graph on the CPU`, async t => {
    const { model } = await adaptedOnDisk(
      { layers, heads: 2, keyValueHeads: 1, inner: 24, context },
      undefined,
      vocabulary,
    )
    const found = await stepOf(model, batch, { backend: 'webgpu', plan: { weights: model.frozen, recomputes: true } })
    const error = largestError(found, await stepOf(model, batch))
    t.true(error < 1e-4, `${error}`)
  })
}
