import type { ParameterHost } from './parameters.ts'

type Vector = Float32Array<SharedArrayBuffer>

/** For each host, the vectors that their users have released. */
const unused = new WeakMap<ParameterHost, Vector[]>()

export interface ReusedVectors {
  /** The same host, except that `allocate` reuses released vectors of the right length. */
  readonly parameters: ParameterHost
  /** Hands all allocated vectors back for the next user. Call it only when none of them is in use any more. */
  release(): void
}

/** Wraps a host so that successive users share its vectors, because a host frees its memory only with itself. */
export function reusedVectors(host: ParameterHost): ReusedVectors {
  const free = unused.get(host) ?? []
  unused.set(host, free)
  const taken: Vector[] = []
  const allocate = (length: number): Vector => {
    const at = free.findIndex(vector => vector.length === length)
    const vector = at < 0 ? host.allocate(length) : free.splice(at, 1)[0]!.fill(0)
    taken.push(vector)
    return vector
  }
  return {
    parameters: {
      allocate,
      scratch: host.scratch?.bind(host),
      snapshot: (...read) => host.snapshot(...read),
      peek: (...read) => host.peek?.(...read),
      apply: (...change) => host.apply(...change),
      round: host.round,
      readMoments: host.readMoments?.bind(host),
      mixMoments: host.mixMoments?.bind(host),
      addMoments: host.addMoments?.bind(host),
      workSparse: host.workSparse?.bind(host),
      spans: host.spans,
      ...(host.tryOut && { tryOut: (...change) => host.tryOut!(...change) }),
    },
    release: () => void free.push(...taken.splice(0)),
  }
}
