import type { FileMetaData, ParquetParsers, SchemaElement, SchemaTree } from 'hyparquet'
import { isMapping } from '../../../core/settings/merge.ts'
import { parseAsWritten, writtenNumber } from '../chat/written-numbers.ts'

const NANOS = { MILLIS: 1_000_000n, MICROS: 1000n, NANOS: 1n }
const SECOND = 1_000_000_000n

/** These parsers preserve what a `Date` or a double would lose. */
export const exactParsers: Partial<ParquetParsers> = {
  timestampFromMilliseconds: count => dateText(count * NANOS.MILLIS),
  timestampFromMicroseconds: count => dateText(count * NANOS.MICROS),
  timestampFromNanoseconds: dateText,
  dateFromDays: days => dateText(BigInt(days) * 86_400n * SECOND),
  jsonFromBytes: bytes => bytes && (parseAsWritten(`[${new TextDecoder().decode(bytes)}]`) as unknown[])[0],
}

/** Changes the metadata so that hyparquet gives a decimal's integer instead of the nearest double. */
export const withUnscaledDecimals = (metadata: FileMetaData): FileMetaData => ({
  ...metadata,
  schema: metadata.schema.map(element =>
    element.converted_type === 'DECIMAL' && element.type !== 'BYTE_ARRAY'
      ? { ...element, converted_type: undefined, logical_type: undefined }
      : element,
  ),
})

/** A decoded value as it would stand in the JSON from which the file was made. */
export function asWritten(value: unknown, { element, children }: SchemaTree): unknown {
  if (value === null || value === undefined) return value
  const [first] = children
  if (!first) return scalar(value, element)
  if (Array.isArray(value))
    return value.map(item => asWritten(item, first.children.length === 1 ? first.children[0]! : first))
  if (!isMapping(value)) return value
  const isMap = element.converted_type === 'MAP'
  const entries = Object.entries(value).flatMap(([key, item]) => {
    const child = isMap ? first.children[1] : children.find(each => each.element.name === key)
    // A struct has the keys of all rows, such as the parameters of every tool, and null where a row had none.
    const isPadding = !isMap && (item ?? null) === null && !('role' in value && key === 'content')
    return isPadding ? [] : [[key, child ? asWritten(item, child) : item]]
  })
  return Object.fromEntries(entries)
}

function scalar(value: unknown, { type, converted_type, logical_type, scale = 0 }: SchemaElement): unknown {
  if (converted_type === 'DECIMAL')
    return writtenNumber(type === 'BYTE_ARRAY' ? Number(value).toFixed(scale) : decimalText(value, scale))
  if (logical_type?.type === 'TIME') return timeText(BigInt(value as bigint) * NANOS[logical_type.unit]).slice(11)
  if (logical_type?.type === 'TIMESTAMP' && logical_type.isAdjustedToUTC)
    return `${`${value}`.padEnd(19, ' 00:00:00')}+00:00`
  if (typeof value === 'bigint') return writtenNumber(`${value}`)
  if (typeof value !== 'number' || type === 'INT32' || converted_type === 'JSON') return value
  return floatValue(value, type === 'DOUBLE' ? Number : type === 'FLOAT' ? Math.fround : Math.f16round)
}

/**
 * Writes a float with the fewest digits that identify it. NaN, which pandas writes for a missing value, becomes null.
 */
function floatValue(value: number, round: (value: number) => number): unknown {
  if (Number.isNaN(value)) return null
  let digits = 1
  while (digits < 17 && round(Number(value.toPrecision(digits))) !== value) digits++
  return writtenNumber(`${Number(value.toPrecision(digits))}`.replace(/^-?\d+$/, '$&.0'))
}

function decimalText(value: unknown, scale: number): string {
  const integer =
    value instanceof Uint8Array
      ? BigInt.asIntN(8 * value.length, BigInt(`0x${Buffer.from(value).toString('hex')}`))
      : BigInt(value as bigint)
  const digits = `${integer < 0n ? -integer : integer}`.padStart(scale + 1, '0')
  return (integer < 0n ? '-' : '') + (scale > 0 ? `${digits.slice(0, -scale)}.${digits.slice(-scale)}` : digits)
}

function timeText(nanos: bigint): string {
  const fraction = ((nanos % SECOND) + SECOND) % SECOND
  const whole = new Date(Number((nanos - fraction) / NANOS.MILLIS)).toISOString().slice(0, -5).replace('T', ' ')
  return fraction === 0n ? whole : `${whole}.${`${fraction}`.padStart(9, '0').replace(/000$/, '')}`
}

/** Writes a timestamp without the time at midnight, because pandas and `datasets` store a plain date that way. */
function dateText(nanos: bigint): string {
  return timeText(nanos).replace(/ 00:00:00$/, '')
}

/** The names of each ClassLabel column, which `datasets` keeps in the metadata. */
export function classNames({ key_value_metadata: pairs }: FileMetaData): Map<string, readonly unknown[]> {
  const stored = JSON.parse(pairs?.find(({ key }) => key === 'huggingface')?.value ?? '{}')
  return new Map(
    Object.entries(stored?.info?.features ?? {}).flatMap(([column, feature]) =>
      isMapping(feature) && feature._type === 'ClassLabel' && Array.isArray(feature.names)
        ? [[column, feature.names]]
        : [],
    ),
  )
}
