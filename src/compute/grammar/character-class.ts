import { literal } from './rules.ts'

/** A character as it stands in a JSON string. */
export const inJson = (code: number): string => literal(JSON.stringify(String.fromCodePoint(code)).slice(1, -1))

/**
 * The spellings of a class's members in a JSON string, found by trying the Basic Multilingual Plane. XGrammar is fastest on one ASCII
 * class, so escapes and exotic spaces are left out where other members remain.
 */
export function characterClass(member: RegExp): { ascii: string | undefined; others: string[] } {
  const codes: number[] = []
  for (let code = 0; code < 0xfffe; code++) if (member.test(String.fromCharCode(code))) codes.push(code)
  const plain = codes.filter(code => / |[^\s"\\\p{Cc}\p{Cs}]/u.test(String.fromCharCode(code)))
  if (plain.length === 0) return { ascii: undefined, others: codes.map(inJson) }
  const ascii = plain.filter(code => code < 0x80)
  const encoded = plain.slice(ascii.length).map(code => Buffer.from(String.fromCharCode(code)))
  return { ascii: ascii.length > 0 ? byteClass(ascii) : undefined, others: byteSequences(encoded, 0) }
}

/**
 * Spells out characters as sequences of UTF-8 bytes, because in XGrammar 0.1.27 a class that is not negated matches
 * bytes. Bytes with equal continuations share a class.
 */
function byteSequences(encoded: readonly Uint8Array[], at: number): string[] {
  if (encoded[0]?.length === at) return ['']
  const branches = [...Map.groupBy(encoded, bytes => bytes[at]!)].flatMap(([byte, group]) =>
    byteSequences(group, at + 1).map(rest => ({ byte, rest })),
  )
  return Array.from(
    Map.groupBy(branches, ({ rest }) => rest),
    ([rest, group]) => `${byteClass(group.map(({ byte }) => byte))} ${rest}`,
  )
}

/** Writes a class of bytes. @param bytes the members of the class, in ascending order */
export function byteClass(bytes: readonly number[]): string {
  const firsts = bytes.filter((byte, i) => bytes[i - 1] !== byte - 1)
  const lasts = bytes.filter((byte, i) => bytes[i + 1] !== byte + 1)
  const hex = (byte: number): string => `\\x${byte.toString(16)}`
  if (bytes.length === 1) return `[${hex(bytes[0]!).repeat(2)}]` // listed once, it would be read as a code point
  return `[${firsts.map((first, i) => `${hex(first)}-${hex(lasts[i]!)}`).join('')}]`
}
