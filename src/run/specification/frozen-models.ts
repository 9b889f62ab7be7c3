import type { ModelFile } from './model-file-settings.ts'
import type { RunSpecification } from './schema.ts'

/** The keys of a specification that name models which a run reads and does not train. */
const keys = ['base', 'teacher'] as const

type FrozenKey = (typeof keys)[number]

export function frozenModels(specification: Pick<RunSpecification, FrozenKey>): { key: FrozenKey; file: ModelFile }[] {
  return keys.flatMap(key => {
    const file = specification[key]
    return file ? [{ key, file }] : []
  })
}
