import { type DataFile, isVerbatim, type ReadSettings, readRecords, readText } from '../files/data-file.ts'
import { conversationOf, textOf } from '../files/record-content.ts'
import type { Split } from '../files/split-names.ts'
import { openRedactor } from '../personal/open-redactor.ts'
import { findTextFiles } from '../text-input.ts'
import { Corpus } from './corpus.ts'

/** The most characters that are decoded, in all files together. */
const MOST = 16_000_000

/**
 * Returns UTF-8 text to draw samples from. Files that need decoding cannot be read by position, so each gives only its
 * start.
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function decodedCorpus(
  paths: readonly string[],
  settings: ReadSettings = {},
  purpose: Split = 'train',
): Promise<Pick<Corpus, 'bytes' | 'read' | 'close'>> {
  const { files } = await findTextFiles({ paths, directory: process.cwd(), purpose }, settings)
  const redactor = settings.redaction?.replace ? await openRedactor(settings.redaction) : undefined
  if (!redactor && (await areVerbatim(files))) return new Corpus(files)
  let text = ''
  for (const [i, file] of files.entries()) {
    const pieces = file.format === 'text' ? readText(file) : recordTexts(file, settings)
    for await (const piece of redactor?.pieces(pieces) ?? pieces) {
      if (text.length > (MOST * (i + 1)) / files.length) break
      text += piece
    }
  }
  const bytes = new TextEncoder().encode(text)
  return {
    bytes: bytes.length,
    read: (position, into) => into.set(bytes.subarray(position, position + into.length)),
    close: () => {},
  }
}

async function areVerbatim(files: readonly DataFile[]): Promise<boolean> {
  for (const file of files) if (!(await isVerbatim(file))) return false
  return true
}

/**
 * Yields the texts of a file's records. Any of them will do as a sample, and not every command that draws samples takes
 * `data.fields`.
 */
async function* recordTexts(file: DataFile, settings: ReadSettings): AsyncGenerator<string> {
  for await (const {
    values,
    schema: { columns },
    place,
  } of readRecords(file, settings, undefined, { asks: false })) {
    if (columns.text) yield textOf(values[columns.text], columns.text, place)
    else for (const { content } of conversationOf(values, columns, place)) yield `${content}\n`
  }
}
