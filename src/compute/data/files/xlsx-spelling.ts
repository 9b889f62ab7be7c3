import { ZipArchive } from '@borgar/zip'

/** Rewrites what the converter misreads in a workbook as Western Excel spells it. Check the unpacked size first. */
export async function respelled(bytes: Uint8Array): Promise<ArrayBuffer> {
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
