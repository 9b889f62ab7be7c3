import type { ParameterLayout } from '../../../core/model/layout.ts'
import { GraphBuilder } from '../builder.ts'
import type { Graph, Value } from '../graph.ts'
import type { Bindings } from '../session.ts'
import { gradientName, views } from '../signature.ts'

const sumName = (name: string) => `sum/${name}`

/**
 * Returns a graph that adds its gradients to those of earlier runs, which it takes as further inputs. These inputs are
 * bound to the same memory as the outputs, and so need no vector of their own.
 */
export function accumulate(graph: Graph, { tensors }: ParameterLayout): Graph {
  const build = new GraphBuilder()
  const copies = new Map<Value, Value>()
  const sums = new Map<string, Value>()
  const tensorsOf = Map.groupBy(tensors, ({ name }) => graph.outputs.get(gradientName(name))!)
  for (const node of graph.nodes) {
    const inputs = node.inputs.map(value => copies.get(value)!)
    for (const [i, copy] of build.copy(node, inputs).entries()) {
      copies.set(node.outputs[i]!, copy)
      // Each gradient is added at once, so that it does not occupy memory until the end of the run.
      for (const { name } of tensorsOf.get(node.outputs[i]!) ?? []) {
        sums.set(gradientName(name), build.add('Add', [build.input(sumName(name), copy), copy]))
      }
    }
  }
  const outputs = new Map([...graph.outputs].map(([name, value]) => [name, sums.get(name) ?? copies.get(value)!]))
  return build.finish(outputs)
}

/** Returns the bindings of the gradients as both inputs and outputs of a graph from `accumulate`. */
export const sumsIn = (layout: ParameterLayout, gradients: Float32Array): Bindings => ({
  ...views(layout, gradients, sumName),
  ...views(layout, gradients, gradientName),
})
