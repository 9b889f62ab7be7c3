import { type AdapterChanges, addChange } from '../../src/compute/models/adapter-changes.ts'
import { type ModelMemory, tensorOf } from '../../src/compute/models/model-memory.ts'

/** Adds the changes to those of the base's parameters that are in memory, in place. */
export function addChanges(memory: ModelMemory, changes: AdapterChanges): void {
  for (const { name } of memory.layout.tensors) {
    const change = changes.get(name)
    if (change) addChange(tensorOf(memory, name), change)
  }
}
