import type { PlacedTensor } from '../engine/model-session.ts'
import { type Rotary, rotaryTables } from '../models/rotary-tables.ts'
import type { Network } from './network.ts'

/**
 * The tables computed so far. Those of a long context take tens of megabytes, so all sessions of a thread share them.
 */
const computed = new Map<string, ReturnType<typeof rotaryTables>>()

export const rotaryNames = (rotary: Rotary): [cosines: string, sines: string] => [
  `cosines ${JSON.stringify(rotary)}`,
  `sines ${JSON.stringify(rotary)}`,
]

/**
 * Returns the RoPE tables that a network's graph takes as inputs.
 * @param capacity the number of positions
 */
export function rotaryInputs({ blocks }: Network, capacity: number): Map<string, PlacedTensor> {
  const inputs = new Map<string, PlacedTensor>()
  for (const rotary of blocks.flatMap(block => block.rotary ?? [])) {
    const key = JSON.stringify([capacity, rotary])
    const tables = computed.get(key) ?? rotaryTables(capacity, rotary)
    computed.set(key, tables)
    for (const [i, name] of rotaryNames(rotary).entries())
      inputs.set(name, { values: tables[i]!, shape: [capacity, rotary.size / 2] })
  }
  return inputs
}
