import { microBatches } from '../engine/batches.ts'
import { type Batch, type Measurement, meanMeasurement, type TrainingGraph } from '../engine/engine.ts'
import { Orthogonalizers } from '../engine/orthogonalize.ts'
import { loadRuntime } from '../engine/runtime.ts'
import { releaseAll } from '../engine/session.ts'
import type { AdaptedModel } from '../models/adapter.ts'
import { BlockRow, type BlockwiseComponents, Tape } from './block-row.ts'
import { ChunkedHead } from './chunked-head.ts'

/** The most tokens in one pass. More would need more memory, and be no faster. */
const MOST_TOKENS = 1024

/** Returns how many windows of text are computed together in one pass: a divisor of `batchSize`. */
export function rowsPerPass(batchSize: number, context: number): number {
  let rows = Math.max(1, Math.min(batchSize, Math.floor(MOST_TOKENS / context)))
  while (batchSize % rows !== 0) rows--
  return rows
}

/** Tells the head where the targets are in a residual stream whose sequences each begin with a soft prompt. */
function behindPrompt(pass: Batch, context: number, virtualTokens: number): Batch {
  const rows =
    pass.rows?.map(row => row + virtualTokens) ??
    pass.targets!.map((_, i) => i + virtualTokens * (1 + Math.floor(i / context)))
  return { ...pass, rows }
}

/**
 * Opens a training graph that fine-tunes an adapter block by block, so that the frozen base need not fit into memory in
 * float32. A batch has any number of windows of text, or is one row of packed examples of any length.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export async function blockwiseGraph(
  components: BlockwiseComponents,
  { parts, context }: AdaptedModel,
): Promise<TrainingGraph> {
  const { engine, memory } = components
  await loadRuntime(engine.backend)
  const row = new BlockRow(components, parts.slice(0, -1))
  const head = new ChunkedHead(components, parts.at(-1)!)
  const orthogonalizers = new Orthogonalizers(engine)
  const { virtualTokens } = parts[0]!
  const tape = new Tape()
  const divide = (batch: Batch): { rows: number; passes: Batch[] } => {
    const count = batch.mask ? 1 : batch.inputs!.length / context
    const rows = rowsPerPass(count, context)
    const passes = microBatches(batch, count / rows)
    return { rows, passes: virtualTokens ? passes.map(pass => behindPrompt(pass, context, virtualTokens)) : passes }
  }
  return {
    backend: engine.backend,
    threads: engine.threads,
    activationBytes: undefined,
    async lossAndGradients(batch, { lossScale = 1, signal } = {}) {
      const { rows, passes } = divide(batch)
      const { gradients } = memory
      let mean = 0
      gradients.fill(0)
      for (const pass of passes) {
        const inputs = await row.forward(pass, rows, tape, signal)
        const { loss, gradient } = await head.lossAndGradients({ ...pass, inputs }, lossScale / passes.length)
        await row.backward(tape, gradient, signal)
        mean += loss / passes.length
      }
      if (lossScale !== 1) for (let i = 0; i < gradients.length; i++) gradients[i]! /= lossScale
      return mean
    },
    async evaluate(batch) {
      const { rows, passes } = divide(batch)
      const measured: Measurement[] = []
      for (const pass of passes)
        measured.push(await head.evaluate({ ...pass, inputs: await row.forward(pass, rows) }, 'mask' in batch))
      return meanMeasurement(measured)
    },
    orthogonalize: (vector, layout = memory.layout) => orthogonalizers.run(vector, layout),
    async release() {
      await releaseAll([row, head, orthogonalizers])
      tape.scratch.release()
    },
  }
}
