import { resolve } from 'node:path'
import { shippedText } from '../../compute/data/shipped-text.ts'
import { externalModelError } from '../../compute/models/external.ts'
import { verifyModule } from '../../compute/models/load-module.ts'
import { MurmurError } from '../../core/errors.ts'
import { dataFiles } from '../specification/data-files.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * Ensures that a joiner's user named every file that the run needs. The specification comes from another peer: if its paths
 * counted, it could have the joiner train on any of its files, whose text can be read out of the weights.
 * @throws MurmurError `CORPUS_MISSING`, `MODEL_MISSING`, `MODEL_MISMATCH`
 */
export function requireOwnFiles(
  specification: RunSpecification,
  { data, model, external }: { data?: readonly string[]; model?: string; external?: object | undefined },
): void {
  if (external) return
  if (specification.model.kind === 'external') throw externalModelError()
  const files = dataFiles(specification)
  if (files.length > 0 && data === undefined) {
    throw new MurmurError({
      code: 'CORPUS_MISSING',
      message: `This run trains on ${specification.data.kind === 'text' ? 'text' : 'images and labels'} in files, which peers never send each other: pass yours with --data (the run names ${listed(files)})${offered(specification)}`,
      details: { paths: files.slice(0, MAX_LISTED) },
    })
  }
  const { model: named } = specification
  if (named.kind !== 'module') return
  if (model === undefined) {
    throw new MurmurError({
      code: 'MODEL_MISSING',
      message: `This run trains a custom model, whose file peers never send each other: pass your copy of ${named.module} with --model`,
      details: { path: named.module },
    })
  }
  verifyModule({ path: resolve(model), sha256: named.sha256 })
}

function offered({ data }: RunSpecification): string {
  return data.kind === 'text' ? `, or --data ${shippedText} to train on the text that ships with murmur` : ''
}

const MAX_LISTED = 3

function listed(files: readonly string[]): string {
  const more = files.length - MAX_LISTED
  return files.slice(0, MAX_LISTED).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
