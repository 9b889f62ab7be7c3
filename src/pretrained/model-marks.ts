import { MurmurError } from '../core/errors.ts'
import { AUDIENCES, type SharedWith } from '../core/model/audience.ts'

// An export can hold a site's pinned expert, the LoRA that is meant to stay at that site, or have learned from private
// data. No tensor shows either. So every format has marks in its metadata, and what is made of a marked model is marked
// too.

/** The keys in the metadata of safetensors, GGUF and ONNX files. The expert's value is the string `true`. */
const KEYS = { siteExpert: 'murmuration.site_expert', sharedWith: 'murmuration.shared_with' }

export interface MayHoldExpert {
  /** Present if a site's pinned expert is part of the weights. */
  readonly siteExpert?: true | undefined
}

export interface ModelMarks extends MayHoldExpert {
  /** Who has had the model so far. @default anyone */
  readonly sharedWith?: SharedWith | undefined
}

/** Returns the metadata that marks a safetensors or ONNX file, which is empty for a public model without an expert. */
export const marksMetadata = ({ siteExpert, sharedWith = 'anyone' }: ModelMarks): Record<string, string> => ({
  ...(siteExpert && { [KEYS.siteExpert]: 'true' }),
  ...(sharedWith !== 'anyone' && { [KEYS.sharedWith]: sharedWith }),
})

/** Returns `marksMetadata` with the types that a GGUF header needs. */
export const ggufMarksMetadata = (marks: ModelMarks): Record<string, { type: 'string'; value: string }> =>
  Object.fromEntries(Object.entries(marksMetadata(marks)).map(([key, value]) => [key, { type: 'string', value }]))

/** Reads the marks from a file's metadata. An audience that this release does not know counts as the narrowest. */
export function marksIn(metadata: ReadonlyMap<string, unknown> | Readonly<Record<string, string>>): ModelMarks {
  const [expert, audience] = [KEYS.siteExpert, KEYS.sharedWith].map(key =>
    metadata instanceof Map ? metadata.get(key) : (metadata as Record<string, string>)[key],
  )
  return {
    ...(expert === 'true' && { siteExpert: true }),
    ...(audience !== undefined && { sharedWith: AUDIENCES.find(each => each === audience) ?? 'nobody' }),
  }
}

/** Returns the refusal to let other peers have a marked model. */
export function unsharedExpert(path: string): MurmurError {
  const message = `${path} holds a site's expert, which other peers would get: make it again from an export with --no-expert, or agree with --share-expert`
  return new MurmurError({ code: 'USAGE', message, details: { path, needs: 'share-expert' } })
}
