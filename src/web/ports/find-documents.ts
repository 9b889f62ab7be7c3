// In browsers, this file replaces compute/data/paths/find-documents.ts: see `browser` in package.json.

import type { CorpusDocument } from '../../compute/data/documents/corpus-document.ts'
import { MurmurError } from '../../core/errors.ts'

export function findDocuments(paths: readonly string[]): CorpusDocument[] {
  throw new MurmurError({
    code: 'CORPUS_MISSING',
    message: 'Expected files to train on: a browser opens no paths',
    details: { paths },
  })
}
