import compile from 'watr/compile'
import { instantiate, MOST_PAGES, type SharedMemory } from '../../../core/simd/loops.ts'
import type { MemoryPlan } from './memory-plan.ts'
import type { Segment } from './segments.ts'

/** A function for each part that is a loop. Addresses are arguments, so equal layers of a model share their code. */
export function compileLoops(
  parts: readonly Segment[],
  plan: MemoryPlan,
  memory: SharedMemory,
): Map<Segment, () => void> {
  const names = new Map<string, string>()
  const calls = parts.flatMap(part => {
    if (!part.loop) return []
    const values = [...part.reads, ...part.writes]
    const addresses = new Map(values.map((value, i) => [value, `(local.get ${i})`]))
    const statements = part.loop.text({ addresses, scratch: `(local.get ${values.length})` })
    const text = [`(param ${'i32 '.repeat(values.length + 1)})`, ...statements].join('\n')
    if (!names.has(text)) names.set(text, `loop-${names.size}`)
    return { part, name: names.get(text)!, given: [...values.map(value => plan.addresses.get(value)!), plan.scratch] }
  })
  const functions = [...names].map(([text, name]) => `(func (export "${name}") ${text})`)
  const module = `(module (import "env" "memory" (memory 0 ${MOST_PAGES} shared))\n${functions.join('\n')})`
  const exports = instantiate<Record<string, (...addresses: number[]) => void>>(compile(module), memory)
  return new Map(calls.map(({ part, name, given }) => [part, () => exports[name]!(...given)]))
}
