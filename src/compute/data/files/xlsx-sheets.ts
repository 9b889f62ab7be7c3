import { inflateRawSync } from 'node:zlib'
import { convertBinary, type Workbook } from '@borgar/xlsx-convert'
import { ZipArchive } from '@borgar/zip'
import { format, getFormatInfo } from 'numfmt'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import { MurmurError, messageOf } from '../../../core/errors.ts'
import type { Corpus } from '../documents/corpus.ts'
import { invalidData } from './invalid-data.ts'

/** Rewrites what the converter misreads in a workbook as Western Excel spells it. Check the unpacked size first. */
async function respelled(bytes: Uint8Array): Promise<ArrayBuffer> {
  const zip = new ZipArchive(new Uint8Array(bytes).buffer)
  for (const name of zip.files.filter(each => /(workbook|styles|worksheets\/[^/]+)\.xml$/i.test(each))) {
    const xml = (await zip.readText(name))!
    const changed = /styles\.xml$/i.test(name) ? withWesternFormats(xml) : withNumericFlags(xml)
    if (changed !== xml) await zip.write(name, changed, 'store')
  }
  return zip.toArrayBuffer()
}

/** Rewrites boolean attributes, for which LibreOffice writes `true` where Excel writes 1. */
const withNumericFlags = (xml: string): string =>
  xml.replaceAll(/(<(?:\w+:)?(?:row|workbookPr)\b[^<>]*\s(?:hidden|date1904)=)["']true["']/g, '$1"1"')

function withWesternFormats(xml: string): string {
  const defined = new Set(Array.from(xml.matchAll(/<(?:\w+:)?numFmt\b[^<>]*\snumFmtId="(\d+)/g), ([, id]) => id))
  return xml.replaceAll(/(?<=\snumFmtId=")\d+/g, id => (defined.has(id) ? id : `${westernFormat(Number(id))}`))
}

const FORMATS = { date: 14, minutes: 20, seconds: 21, dateAndTime: 22 }

/**
 * Maps East Asian dates and times to Western ones. They are built-in formats that store no pattern (ECMA-376, 18.8.30).
 */
function westernFormat(id: number): number {
  if (id === 32) return FORMATS.minutes
  if (id === 33) return FORMATS.seconds
  // Dates in some of these countries, and times in others.
  if ([34, 35, 52, 53, 55, 56].includes(id)) return FORMATS.dateAndTime
  return (id >= 27 && id <= 36) || (id >= 50 && id <= 58) ? FORMATS.date : id
}

/** The largest workbook. It is parsed whole, which takes many times the size of its XML. */
const MAX_BYTES = 32e6
const LAST_ROW = 2 ** 20

export interface Sheet {
  name: string
  isHidden: boolean
  /** The rows that a filter or the user has hidden. */
  hiddenRows: ReadonlySet<number>
  /** The text of the cells that have any, by row number and column letters. */
  rows: Map<number, Record<string, string>>
}

type Worksheet = Workbook['sheets'][number]

/** Caches the last workbook, because a start looks at its files several times. */
let last: { hash: string; sheets: Sheet[] } | undefined

/**
 * Parses the sheets of a workbook.
 * @throws MurmurError `DATA_INVALID`
 */
export async function xlsxSheets(source: Pick<Corpus, 'bytes' | 'read'>, path: string): Promise<Sheet[]> {
  try {
    const bytes = Buffer.alloc(source.bytes > MAX_BYTES ? 0 : source.bytes)
    source.read(0, bytes)
    const hash = sha256Of(bytes)
    if (last?.hash === hash) return last.sheets
    if (source.bytes > MAX_BYTES || !unpacksWithinLimit(bytes))
      throw invalidData({ path }, `unpacks to more than the limit of ${MAX_BYTES / 1e6} MB: save it as CSV UTF-8`)
    const book = await convertBinary(await respelled(bytes), path, { skipMerged: false })
    last = { hash, sheets: book.sheets.map(sheet => sheetOf(sheet, book)) }
    return last.sheets
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    throw invalidData(
      { path },
      `cannot be read as an Excel workbook (${messageOf(cause)}): save it as CSV UTF-8`,
      cause,
    )
  }
}

/** Measures a workbook by unpacking it: the library inflates without a limit, and an archive may state false sizes. */
function unpacksWithinLimit(zip: Buffer): boolean {
  const header = 'PK\x03\x04'
  const deflated = 8
  let left = MAX_BYTES
  try {
    for (let at = zip.indexOf(header); at >= 0 && left > 0; at = zip.indexOf(header, at + 1)) {
      if (zip.readUInt16LE(at + 8) !== deflated) continue
      const start = at + 30 + zip.readUInt16LE(at + 26) + zip.readUInt16LE(at + 28)
      left -= inflateRawSync(zip.subarray(start), { maxOutputLength: left }).length
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') return false
    throw error
  }
  return left > 0
}

function sheetOf({ name, hidden, cells, merges = [], rows: heights = [] }: Worksheet, book: Workbook): Sheet {
  const rows: Sheet['rows'] = new Map()
  for (const [address, cell] of Object.entries(cells)) {
    const [column, row] = positionOf(address)
    const text = cellText(cell, book)
    if (text.trim() !== '') rows.set(row, Object.assign(rows.get(row) ?? {}, { [column]: text }))
  }
  // A cell that spans several rows, such as their common category, is stored in the first only.
  for (const range of merges) {
    const [column, top] = positionOf(range)
    const [, bottom] = positionOf(range.split(':').at(-1)!)
    const text = rows.get(top)?.[column]
    for (let row = top; text && row <= bottom; row++) if (rows.has(row)) rows.get(row)![column] = text
  }
  const hiddenRows = new Set<number>()
  for (const { start, end } of heights.filter(({ size }) => size === 0))
    for (let row = start; row <= Math.min(end, LAST_ROW); row++) hiddenRows.add(row)
  return { name, isHidden: Boolean(hidden), hiddenRows, rows }
}

function positionOf(address: string): [column: string, row: number] {
  const [, column, row] = /([A-Z]+)(\d+)/.exec(address)!
  return [column!, Number(row)]
}

/**
 * Writes numbers as the sheet shows them, such as 00501 or 15%. Dates get the ISO form, because their look depends on
 * the viewer's country.
 */
function cellText({ v: value, t: type, s: style = 0 }: Worksheet['cells'][string], book: Workbook): string {
  if (typeof value !== 'number') return type === 'e' ? '' : String(value ?? '')
  const pattern = book.styles?.[style]?.numberFormat ?? 'General'
  const kind = getFormatInfo(pattern).type
  if (kind === 'datetime' && value < 1) return format('hh:mm:ss', value)
  if (kind === 'date' || kind === 'datetime') {
    const days = value + (book.calculationProperties?.epoch === 1904 ? 1462 : 0)
    return format(kind === 'date' || Number.isInteger(days) ? 'yyyy-mm-dd' : 'yyyy-mm-dd hh:mm:ss', days)
  }
  if (!['general', 'text', 'error'].includes(kind)) return format(pattern, value, { nbsp: false }).trim()
  return String(Number.isInteger(value) ? value : Number(value.toPrecision(15)))
}
