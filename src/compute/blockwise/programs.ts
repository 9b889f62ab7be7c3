import { type Graph, graphInputs } from '../engine/graph.ts'
import { openSession } from '../engine/open-session.ts'
import { type BindableSession, type Bindings, releaseAll, requireInputs } from '../engine/session.ts'
import type { TracedEngine } from '../engine/training-graph.ts'

/** Runs graphs in place on memory that differs from run to run. Each is compiled at its first run. */
export class Programs {
  readonly #engine: TracedEngine
  readonly #sessions = new Map<Graph, BindableSession>()

  constructor(engine: TracedEngine) {
    this.#engine = engine
  }

  /**
   * Runs a graph once.
   * @param memory the buffers of all its inputs and outputs, by name
   * @throws MurmurError `BACKEND_UNAVAILABLE`
   */
  async run(graph: Graph, memory: Bindings): Promise<void> {
    requireInputs([...graphInputs(graph).map(({ name }) => name), ...graph.outputs.keys()], memory)
    const { backend: provider, threads } = this.#engine
    const session = this.#sessions.get(graph) ?? (await openSession(graph, memory, { provider, threads }))
    this.#sessions.set(graph, session)
    session.bind(memory)
    await session.run({})
  }

  async release(): Promise<void> {
    const sessions = [...this.#sessions.values()]
    this.#sessions.clear()
    await releaseAll(sessions)
  }
}
