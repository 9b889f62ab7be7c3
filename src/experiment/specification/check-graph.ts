import { type Problem, wrongValue } from '../../core/settings/problems.ts'
import { nodesIn } from '../../exchange/topology/edge-list.ts'
import { settingAt } from '../../run/specification/unset-keys.ts'

/**
 * Finds an edge list that was written for another number of peers.
 * @param settings already checked against their schema
 * @param section the key of `settings` that may have a topology
 */
export function checkGraph(settings: object, section: 'averaging' | 'mixing', peers: number): Problem[] {
  const path = [section, 'topology', 'edges']
  const edges = settingAt(settings, path.join('.'))
  if (!Array.isArray(edges) || nodesIn(edges) === peers) return []
  const expected = `a graph of peers 0 to ${peers - 1}, as \`peers\` is ${peers}`
  return [wrongValue(path, edges, expected, `one of peers 0 to ${nodesIn(edges) - 1}`)]
}
