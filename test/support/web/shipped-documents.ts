import { readFile } from 'node:fs/promises'
import { findDocuments } from '../../../src/compute/data/paths/find-documents.ts'
import { shippedText } from '../../../src/compute/data/paths/placeholders.ts'
import type { PageDocument } from './trainer-page.ts'

/** The text that ships with murmur, for a page. */
export async function shippedDocuments(): Promise<PageDocument[]> {
  const documents = findDocuments([shippedText], '/')
  return await Promise.all(documents.map(async ({ path, name }) => ({ name, text: await readFile(path, 'utf8') })))
}
