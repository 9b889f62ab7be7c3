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
