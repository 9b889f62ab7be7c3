import type { SumName } from '../../core/vectors/parameters.ts'
import { wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from './peer-group.ts'

// What a member brings to an averaging round is coded as one integer. A message without one, as in the second half of
// a ring, counts as 0.
const WHOLE_GRADIENT = 1
export const PARAMETERS = 2

/**
 * The most attempts at one sum. Members that bring something earlier give way after one round, so more would only serve
 * one that lies.
 */
export const SUM_ATTEMPTS = 4

/** The place values of the fields of a `SumName`, above the bits of the two kinds. */
const [OVERFLOW, TENSORS, PLACE] = [4, 8, 2 ** 35]

export const codeOf = ({ place, tensors, overflows }: SumName = { place: 0, tensors: 0 }): number =>
  WHOLE_GRADIENT + (overflows ? OVERFLOW : 0) + TENSORS * tensors + PLACE * place

/**
 * What a member with a gradient does, when it has heard what all bring. Members that have left out an update may be in the next
 * step already. They `retry`, while the others `skip` the rest of theirs.
 */
export function actionFor(own: number, all: readonly number[]): 'sum' | 'retry' | 'skip' {
  if (own < PLACE && all.some(code => code === PARAMETERS || code >= PLACE)) return 'retry'
  return own % TENSORS < OVERFLOW && all.every(code => code === own || code === 0) ? 'sum' : 'skip'
}

/**
 * Exchanges the names of sums in a trip of its own, and then decides as `actionFor` does. This is for a user's rule,
 * whose messages have no room for names.
 */
export async function agreeOnSum(group: PeerGroup, name: SumName): Promise<ReturnType<typeof actionFor>> {
  const [own, nothing, format] = [codeOf(name), new Float32Array(0), wireFormat('float32')]
  const others = group.members.filter(peer => peer !== group.self)
  const heard = others.map(peer => group.receive(peer, 'sum-name', nothing, format))
  await group.all([...heard, ...others.map(peer => group.send(peer, 'sum-name', nothing, format, [own]))])
  return actionFor(own, (await Promise.all(heard)).flat())
}
