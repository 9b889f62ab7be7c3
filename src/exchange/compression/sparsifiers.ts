import { random } from '../../core/math/random.ts'
import { topK as largest } from '../../core/vectors/top-k.ts'
import type { DeltaCodec } from './codec.ts'
import { decodePlaces, encodePlaces, placesLength } from './elias-fano.ts'
import { type SparseInit, sparse } from './sparse.ts'

/**
 * Returns a codec that sends a delta's values of largest magnitude, and their indices (Strom 2015; Aji and Heafield
 * 2017, arXiv:1704.05021). It is biased, so it needs error feedback, and contracts by 1 - fraction or better (Stich et
 * al. 2018, arXiv:1809.07599). Sending 1% of a vector in int8 takes 2.1 bytes for each value sent, or 0.5% of float32's
 * bytes.
 */
export function topK(init: SparseInit): DeltaCodec {
  return sparse(init, {
    encodedLength: placesLength,
    choose(values, k) {
      const places = new Uint32Array(k)
      largest(values, places)
      return places
    },
    encode: encodePlaces,
    decode: decodePlaces,
    unsent: smallest => smallest,
  })
}

/**
 * Returns `k` different indices below `n`, uniformly random and ascending, which are the same for all who know the seed
 * (Bentley and Floyd 1987, O(k) draws).
 */
export function randomPlaces(k: number, n: number, seed: string | number): Uint32Array {
  const stream = random(seed)
  const chosen = new Set<number>()
  for (let last = n - k; last < n; last++) {
    const place = stream.integer(last + 1)
    chosen.add(chosen.has(place) ? last : place)
  }
  return Uint32Array.from(chosen).sort()
}

export interface RandomKInit extends SparseInit {
  /** The seed of the indices. Both sides must know it, and it must change from message to message. */
  seed: string | number
}

/**
 * Returns a codec that sends a random share of a delta. The indices follow from the seed, so only values travel. They
 * are not scaled up by 1 / fraction, so the codec is biased and needs error feedback. It contracts by 1 - fraction in
 * expectation (Stich et al. 2018, arXiv:1809.07599).
 */
export function randomK({ seed, ...init }: RandomKInit): DeltaCodec {
  return sparse(init, {
    encodedLength: () => 0,
    choose: (values, k) => randomPlaces(k, values.length, seed),
    encode: () => new Uint8Array(0),
    decode: (_, k, n) => randomPlaces(k, n, seed),
    unsent: () => Infinity,
  })
}
