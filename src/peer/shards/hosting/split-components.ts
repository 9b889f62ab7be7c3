import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { ShardVersions } from './shard-versions.ts'

/** The components of a peer whose model is split into stages, slices or sequence-routed experts. */
export interface SplitComponents extends SwarmMemberComponents {
  member: SwarmMember
  parts: ShardVersions
  specification: RunSpecification
  run: string
}
