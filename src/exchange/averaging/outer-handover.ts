import { MurmurError } from '../../core/errors.ts'
import { rootMeanSquare } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { plausibleDistance, requirePlausible } from '../aggregation/plausible.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { fingerprint } from '../rounds/fingerprint.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import type { OuterState, OuterStep } from './outer-step.ts'

// A member that is new, or has missed an averaging round, gets DiLoCo's outer state from the others. That happens
// within a round: a state that it fetched on joining would be out of date by then.

const NOTHING = new Float32Array()
const EXACT = wireFormat('float32')

const markOf = ({ phi, velocity }: OuterState): number => fingerprint(phi) - fingerprint(velocity)

interface Comparison {
  /** The group to use for the round's mean, whose messages then carry the comparison to all members at no cost. */
  group: PeerGroup
  /**
   * Hands the prevailing state to members that lack it. Call it after the mean. @returns whether all members now have
   * one state
   */
  align(): Promise<boolean>
}

/** Prepares an averaging round in which the members also find out whether they have the same outer state. */
export function compareOuter(group: PeerGroup, outer: OuterStep): Comparison {
  const mark = markOf(outer.state)
  // Members pass on that they have seen another state, so that all learn of it.
  let differs = false
  let aligned: Promise<boolean> | undefined
  return {
    group: {
      ...group,
      send: (to, part, values, format, [note = 0] = [], until) =>
        group.send(to, part, values, format, [note, mark, Number(differs)], until),
      async receive(...message) {
        const notes = await group.receive(...message)
        differs ||= notes[1] !== mark || notes[2] !== 0
        return notes
      },
    },
    align() {
      aligned ??= differs ? alignOuter(group, outer, mark) : Promise.resolve(true)
      return aligned
    },
  }
}

async function alignOuter(group: PeerGroup, outer: OuterStep, mark: number): Promise<boolean> {
  const state = prevailingState(await swapClaims(group, [mark, outer.state.age]))
  if (!state) return false
  const isHolder = state.holders.includes(group.self)
  const { phi, velocity } = isHolder ? outer.state : outer.spare
  await spreadState(group, state.holders, { phi, velocity })
  if (isHolder) return true
  if (markOf(outer.spare) !== state.mark)
    throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'Expected the outer state that its holders announced' })
  requirePlausible('the outer momentum', rootMeanSquare(velocity), rootMeanSquare(outer.state.phi))
  plausibleDistance('the other peers', phi, outer.state.phi)
  outer.resume({ phi, velocity, age: state.age }, true)
  return true
}

/** A state's fingerprint, the number of its updates, and up to two more integers. */
type Claim = readonly number[]

/** Sends this peer's claim to all members, and receives theirs. @returns the claims of all members, in their order */
export async function swapClaims(group: PeerGroup, own: Claim): Promise<Map<PeerId, Claim>> {
  const { self, members } = group
  const claims = new Map(members.map(peer => [peer, own]))
  await group.all(
    members
      .filter(peer => peer !== self)
      .flatMap(peer => [
        group.send(peer, 'outer', NOTHING, EXACT, own),
        group.receive(peer, 'outer', NOTHING, EXACT).then(claim => claims.set(peer, claim)),
      ]),
  )
  return claims
}

/** The state that most members hold, and between as many the one with more updates. Undefined before the first update. */
export function prevailingState(
  claims: ReadonlyMap<PeerId, Claim>,
): { holders: PeerId[]; mark: number; age: number } | undefined {
  const updated = Array.from(claims, ([peer, [mark = 0, age = 0]]) => ({
    peer,
    mark,
    age: Math.min(age, 2 ** 40),
  })).filter(({ age }) => age > 0)
  return Array.from(
    Map.groupBy(updated, ({ mark }) => mark),
    ([mark, alike]) => ({ holders: alike.map(({ peer }) => peer), mark, age: alike[0]!.age }),
  ).sort((a, b) => b.holders.length - a.holders.length || b.age - a.age)[0]
}

/** The holders take turns to send their vectors, which the other members receive into theirs. */
export async function spreadState(
  group: PeerGroup,
  holders: readonly PeerId[],
  vectors: Readonly<Record<string, Float32Array>>,
): Promise<void> {
  const { self, members } = group
  const transfers = members
    .filter(peer => !holders.includes(peer))
    .flatMap(to => Object.entries(vectors).map(([name, values]) => ({ to, name, values })))
    .map(({ to, name, values }, i) => {
      const from = holders[i % holders.length]!
      if (from === self) return group.send(to, name, values, EXACT)
      return to === self ? group.receive(from, name, values, EXACT) : Promise.resolve()
    })
  await group.all(transfers)
}
