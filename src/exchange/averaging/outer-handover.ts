import { MurmurError } from '../../core/errors.ts'
import { rootMeanSquare } from '../../core/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { plausibleDistance, requirePlausible } from '../aggregation/plausible.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { fingerprint } from '../rounds/fingerprint.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import type { OuterState, OuterStep } from './outer-step.ts'

// A member that is new, or has missed a round, gets DiLoCo's outer state from the others. That happens within a round: a state that it
// fetched on joining would be out of date by then.

/** What a member has learned of the others' states. A higher one prevails. `unknown`: a member of an earlier release does not say. */
const SEEN = { alike: 0, differs: 1, unknown: 2 }

const NOTHING = new Float32Array()
const EXACT = wireFormat('float32')
const VECTORS = ['phi', 'velocity'] as const

const markOf = ({ phi, velocity }: OuterState): number => fingerprint(phi) - fingerprint(velocity)

interface Comparison {
  /** For the round's mean, whose messages carry the comparison to all members at no cost. */
  group: PeerGroup
  /** After the mean. @returns whether all members now have one state */
  align(): Promise<boolean>
}

export function compareOuter(group: PeerGroup, outer: OuterStep): Comparison {
  const mark = markOf(outer.state)
  let seen = SEEN.alike
  let aligned: Promise<boolean> | undefined
  return {
    group: {
      ...group,
      send: (to, part, values, format, [note = 0] = [], until) =>
        group.send(to, part, values, format, [note, mark, seen], until),
      async receive(...message) {
        const notes = await group.receive(...message)
        seen = Math.max(seen, notes[2] ?? SEEN.unknown, notes[1] === mark ? SEEN.alike : SEEN.differs)
        return notes
      },
    },
    align() {
      aligned ??= seen === SEEN.differs ? handOver(group, outer, mark) : Promise.resolve(seen === SEEN.alike)
      return aligned
    },
  }
}

/** The state that most members hold prevails, and between as many the one with more steps. */
async function handOver(group: PeerGroup, outer: OuterStep, mark: number): Promise<boolean> {
  const { self, members } = group
  const claims = new Map<PeerId, { mark: number; age: number }>([[self, { mark, age: outer.state.age }]])
  await group.all(
    members
      .filter(peer => peer !== self)
      .flatMap(peer => [
        group.send(peer, 'outer', NOTHING, EXACT, [mark, outer.state.age]),
        group
          .receive(peer, 'outer', NOTHING, EXACT)
          .then(([mark = 0, age = 0]) => claims.set(peer, { mark, age: Math.min(age, 2 ** 40) })),
      ]),
  )
  const ageOf = (peer: PeerId): number => claims.get(peer)!.age
  const states = Map.groupBy(
    members.filter(peer => ageOf(peer) > 0),
    peer => claims.get(peer)!.mark,
  )
  const [holders] = [...states.values()].sort((a, b) => b.length - a.length || ageOf(b[0]!) - ageOf(a[0]!))
  if (!holders) return false
  const wanted = claims.get(holders[0]!)!
  const transfers = members
    .filter(peer => !holders.includes(peer))
    .flatMap(to => VECTORS.map(vector => ({ to, vector })))
    .map(({ to, vector }, i) => {
      const from = holders[i % holders.length]!
      if (from === self) return group.send(to, vector, outer.state[vector], EXACT)
      return to === self ? group.receive(from, vector, outer.spare[vector], EXACT) : Promise.resolve()
    })
  await group.all(transfers)
  if (holders.includes(self)) return true
  if (markOf(outer.spare) !== wanted.mark)
    throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'Expected the outer state that its holders announced' })
  requirePlausible('the outer momentum', rootMeanSquare(outer.spare.velocity), rootMeanSquare(outer.state.phi))
  plausibleDistance('the other peers', outer.spare.phi, outer.state.phi)
  outer.resume({ ...outer.spare, age: wanted.age }, true)
  return true
}
