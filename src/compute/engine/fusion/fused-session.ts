import { nextTurn } from '../../../core/time/next-turn.ts'
import type { Graph } from '../graph.ts'
import { allOrNone, type BindableSession, type Bindings, releaseAll } from '../session.ts'
import { compileLoops } from './compile-loops.ts'
import { GraphMemory } from './graph-memory.ts'
import { planMemory } from './memory-plan.ts'
import { openSegmentModel, type SegmentModel } from './segment-model.ts'
import { LEAST_SAVED, segmentsOf } from './segments.ts'
import { workspaceOf } from './workspace.ts'

/**
 * Opens a graph for one thread of the CPU, with chains of elementwise operations and of copies as loops in WebAssembly.
 * onnxruntime would pass over memory once for each operation. It computes the segments between the loops, above all the
 * matrix products.
 * @param leastSaved how many reads and writes of elements a loop must save
 * @returns undefined if no loop pays, or WebAssembly cannot be used
 */
export async function openFusedSession(
  graph: Graph,
  bound: Bindings,
  leastSaved = LEAST_SAVED,
): Promise<BindableSession | undefined> {
  if (graph.nodes.some(({ outputs }) => outputs[0]!.dtype === 'float16')) return undefined
  const segments = segmentsOf(graph, leastSaved)
  if (!segments.some(({ loop }) => loop)) return undefined
  const plan = planMemory(graph, segments)
  const workspace = workspaceOf(plan.bytes)
  if (!workspace) return undefined
  const loops = compileLoops(segments, plan, workspace)
  const others = segments.filter(({ loop }) => !loop)
  const models = await allOrNone(others.map(openSegmentModel))
  const programFor = (bindings: Bindings): Program => {
    const memory = new GraphMemory(graph, bindings, plan, workspace.buffer)
    const steps = segments.flatMap((segment, at) => [
      ...memory.loads(segment.reads.filter(value => plan.firstUses.get(value) === at)),
      loops.get(segment) ?? models[others.indexOf(segment)]!.bind(value => memory.of(value)),
      ...memory.stores(segment.writes),
    ])
    return { memory, steps, models, rebound: programFor }
  }
  try {
    return new FusedSession(programFor(bound))
  } catch (error) {
    await releaseAll(models)
    throw error
  }
}

interface Program {
  memory: GraphMemory
  steps: readonly (() => void)[]
  models: readonly SegmentModel[]
  rebound(bound: Bindings): Program
}

class FusedSession implements BindableSession {
  /**
   * The compiled segments. They are dropped on release, so that the garbage collector can free the workspace that they
   * use.
   */
  #program: Program | undefined

  constructor(program: Program) {
    this.#program = program
  }

  bind(bound: Bindings): void {
    this.#program = this.#program?.rebound(bound)
  }

  async run(feeds: Bindings): Promise<Bindings> {
    await nextTurn() // as in any session: a loop of steps must not keep messages and signals waiting
    if (!this.#program) throw new TypeError('Expected an open session, got one that was released')
    const { memory, steps } = this.#program
    memory.begin(feeds)
    for (const step of steps) step()
    return memory.results()
  }

  async release(): Promise<void> {
    const models = this.#program?.models ?? []
    this.#program = undefined
    await releaseAll(models)
  }
}
