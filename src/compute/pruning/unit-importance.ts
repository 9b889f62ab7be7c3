import { layoutParameters } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { Engine } from '../engine/engine.ts'
import type { Model } from '../models/model.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import { withUnitFactors } from '../models/unit-factors.ts'
import type { Branch } from './branches.ts'

export interface ImportanceInit {
  model: Model
  memory: ModelMemory
  branches: readonly Branch[]
  /** Texts as tokens, all of the same length. */
  sequences: readonly Int32Array[]
}

/**
 * Estimates for each branch how much the loss would change without each unit, so that pruning can rank them. The
 * estimate is the sum over texts of (sum of weight x gradient)^2 (Molchanov et al. 2019, arXiv:1906.10771), over the
 * weights that project the unit to the residual stream.
 */
export async function unitImportance(
  engine: Engine,
  { model, memory, branches, sequences }: ImportanceInit,
  signal: AbortSignal,
  onProgress: (done: number) => void,
): Promise<Float64Array[]> {
  const projections = branches.map(({ tensors, units }) => ({ ...tensors.at(-1)!, units }))
  const factored = withUnitFactors(model, memory, projections, sequences[0]!.length - 1)
  const layout = layoutParameters(factored.parameters)
  const [parameters, gradients] = [sharedFloats(layout.length).fill(1), sharedFloats(layout.length)]
  const graph = await engine.compileTraining(factored, 1, { layout, parameters, gradients })
  const scores = branches.map(({ units }) => new Float64Array(units))
  try {
    for (const [i, tokens] of sequences.entries()) {
      signal.throwIfAborted()
      await graph.lossAndGradients({ inputs: tokens.slice(0, -1), targets: tokens.slice(1) })
      for (const [branch, { offset, length }] of layout.tensors.entries()) {
        for (let unit = 0; unit < length; unit++) scores[branch]![unit]! += gradients[offset + unit]! ** 2
      }
      onProgress((i + 1) / sequences.length)
    }
    return scores
  } finally {
    await graph.release()
  }
}
