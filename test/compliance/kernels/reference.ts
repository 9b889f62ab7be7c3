import { getGradient } from '@tensorflow/tfjs-core'
import * as kernelNames from '@tensorflow/tfjs-core/dist/kernel_names.js'
import type { GraphBuilder } from '../../../src/compute/engine/builder.ts'
import type { KernelRule, KernelRules } from '../../../src/compute/engine/kernels/rule.ts'
import { kernelTable, untracedKernels } from '../../../src/compute/engine/kernels/table.ts'
import { lower } from '../../../src/compute/engine/onnx/lower.ts'
import { registerGradients } from '../../../src/compute/engine/tfjs-gradients.ts'
import { trace } from '../../../src/compute/engine/trace.ts'
import { random } from '../../../src/core/math/random.ts'
import { asCompute, specsOf } from './compute.ts'
import { generators } from './generators.ts'

/**
 * Generates docs/internals/kernels.md from the tables of rules and the operators that they emit for the cases of the compliance
 * suite.
 */
export async function kernelReference(): Promise<string> {
  await registerGradients()
  const operators = observedOperators()
  const names = [...new Set(Object.values(kernelNames) as string[])].toSorted((a, b) => a.localeCompare(b, 'en'))
  const traced = names.filter(name => name in kernelTable)
  const others = names.filter(name => !(name in kernelTable))
  return `${[
    '# Kernels',
    '',
    '<!-- Written by kernelReference() in test/compliance/kernels/reference.ts: change the rules, not this page. -->',
    '',
    'A kernel is an operation that a backend of TensorFlow.js (tfjs) implements. To trace a model, the engine runs it once on a',
    'backend whose kernels append ONNX operators to a graph. `test/compliance/kernels.test.ts` compares the results of these',
    "operators with tfjs's CPU backend, and their gradients with finite differences.",
    '',
    `${traced.length} of the ${names.length} kernels of tfjs can be traced. The table lists the operators that each kernel emits, before optimisation of the graph.`,
    '',
    'The column "Gradient" shows whether tfjs can differentiate the kernel, eagerly or traced. If a model needs a gradient that',
    'does not exist, it fails with `KERNEL_UNSUPPORTED` and the name of the kernel.',
    '',
    '| Kernel | Gradient | ONNX operators |',
    '| --- | --- | --- |',
    ...rows(traced, name => `${getGradient(name) ? 'yes' : 'no'} | ${operatorsOf(name, operators.get(name))}`),
    '',
    '## Not traced',
    '',
    '| Kernel | Reason |',
    '| --- | --- |',
    ...rows(others, name => `${untracedKernels[name]}`),
    '',
    '## Differences from tfjs',
    '',
    '- The gradient of average pooling divides by the number of elements that were averaged. Tfjs divides by the size of the',
    '  window even where part of it is padding, which is not the exact gradient.',
    '- The gradients of image resizing are exact. Those of tfjs ignore `halfPixelCenters`, swap the sides of images that are not',
    '  square, and divide by zero when nearest-neighbour interpolation makes an image smaller.',
    '- The gradient of `tf.mirrorPad` is that of tfjs, which ignores the mirrored elements.',
    '- `tf.dropout`, which the dropout layers of tfjs-layers call, draws its mask in the graph, from a seed for each step instead of',
    "  the operation's own `seed`. It is inactive in evaluation. Other random operations in a model are rejected, because their",
    '  numbers would be the same in every step.',
  ].join('\n')}\n`
}

/** Kernels whose other cells are equal share a row. */
const rows = (kernels: readonly string[], cellsOf: (kernel: string) => string) =>
  Array.from(Map.groupBy(kernels, cellsOf), ([cells, alike]) => `| ${alike.join(', ')} | ${cells} |`)

function operatorsOf(kernel: string, operators: ReadonlySet<string> = new Set()) {
  const listed = [...operators].toSorted().join(', ')
  return listed === kernel ? 'the one of the same name' : listed || 'none: a constant, or its input'
}

/** Traces every case and records the operators of each rule. */
function observedOperators(): Map<string, Set<string>> {
  const operators = new Map<string, Set<string>>()
  const noting =
    (kernel: string, rule: KernelRule): KernelRule =>
    (build, inputs, attributes) => {
      const before = nodesOf(build).length
      const result = rule(build, inputs, attributes)
      const known = operators.get(kernel) ?? new Set()
      for (const node of nodesOf(build).slice(before)) if (node.op !== 'Constant') known.add(lower(node).op)
      operators.set(kernel, known)
      return result
    }
  const rules: KernelRules = Object.fromEntries(
    Object.entries(kernelTable).map(([kernel, rule]) => [kernel, noting(kernel, rule)]),
  )
  for (const [about, generate] of Object.entries(generators)) {
    for (const each of generate(random(`kernels a ${about}`))) {
      trace(specsOf(each.inputs), asCompute(each, each.gradient !== 'none'), rules)
    }
  }
  return operators
}

const nodesOf = (build: GraphBuilder) => build.finish(new Map()).nodes
