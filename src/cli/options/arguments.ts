import { InvalidArgumentError } from 'commander'
import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { PEER_ID, PEER_NAME } from '../../core/mesh/peer-name.ts'

/**
 * Returns a parser of integers in a range. Like all parsers of option values in this file, it throws a message that
 * commander prefixes with the option's name and the value.
 */

export function integer(least: number, greatest = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return text => {
    const value = text.trim() === '' ? Number.NaN : Number(text)
    if (Number.isSafeInteger(value) && value >= least && value <= greatest) return value
    const upper = greatest === Number.MAX_SAFE_INTEGER ? '' : ` and <= ${greatest}`
    throw new InvalidArgumentError(`Expected an integer >= ${least}${upper}.`)
  }
}

/** Parses a short name: one to 64 letters, digits and `.`, `-`, `_`. */
export function label(text: string): string {
  if (/^[\p{L}\p{N}._-]{1,64}$/u.test(text)) return text
  throw new InvalidArgumentError('Expected one to 64 letters, digits, dots, hyphens or underscores.')
}

export function peerName(text: string): string {
  if (PEER_NAME.test(text)) return text
  throw new InvalidArgumentError('Expected one to 64 letters, digits, dots, hyphens, underscores or inner spaces.')
}

export function peerId(text: string): string {
  if (PEER_ID.test(text)) return text
  throw new InvalidArgumentError('Expected a peer id such as 12D3Koo..., which `murmur identity` prints.')
}

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 }

/** Parses a duration such as "30m", "2h" or "7d" into seconds. */
export function duration(text: string): number {
  const [, value, unit] = /^(\d{1,6}) ?([smhd])$/.exec(text.trim()) ?? []
  const seconds = Number(value) * (SECONDS[unit ?? ''] ?? Number.NaN)
  if (seconds > 0) return seconds
  throw new InvalidArgumentError('Expected a time such as 30m, 2h or 7d.')
}

const UNITS: Readonly<Record<string, number>> = { kB: 1e3, MB: 1e6, GB: 1e9, TB: 1e12 }

/** Parses a size such as "8GB" or "500 MB" into bytes. */
export function bytes(text: string): number {
  const [, value, unit] = /^(\d+(?:\.\d+)?) ?([kMGT]B)$/.exec(text.trim()) ?? []
  const size = Number(value) * (UNITS[unit ?? ''] ?? Number.NaN)
  if (size > 0) return Math.round(size)
  throw new InvalidArgumentError('Expected a size such as 500MB or 8GB.')
}

export function number(least: number, greatest = Number.POSITIVE_INFINITY): (text: string) => number {
  return text => {
    const value = text.trim() === '' ? Number.NaN : Number(text)
    if (Number.isFinite(value) && value >= least && value <= greatest) return value
    const upper = Number.isFinite(greatest) ? ` and <= ${greatest}` : ''
    throw new InvalidArgumentError(`Expected a number >= ${least}${upper}.`)
  }
}

/** The host and port that a server listens on. */
export interface Address {
  host?: string
  port?: number
}

/** Parses an address such as "8080", "0.0.0.0:8080" or "[::1]:8080". */
export function address(text: string): Address {
  const [, host, port] = /^(?:([\w.-]+|\[[\da-f:.]+\]):)?(\d{1,5})$/i.exec(text.trim()) ?? []
  if (port !== undefined && Number(port) <= 65_535) return { host: host?.replace(/^\[|\]$/g, ''), port: Number(port) }
  throw new InvalidArgumentError('Expected a port such as 8080, or an address with one such as 0.0.0.0:8080.')
}

/** Parses a range of a model's layers, such as "8-29", or "8" for a single one. */
export function layers(text: string): { first: number; count: number } {
  const [, first, last = first] = /^(\d{1,4})(?:-(\d{1,4}))?$/.exec(text.trim()) ?? []
  if (first !== undefined && Number(last) >= Number(first)) {
    return { first: Number(first), count: Number(last) - Number(first) + 1 }
  }
  throw new InvalidArgumentError('Expected the first and the last layer, such as 8-29.')
}

/** Collects the values of an option that can be given several times. */
export const repeated = (text: string, before: readonly string[] = []): string[] => [...before, text]

/** Returns a parser of lists of numbers, such as "1,1,0.5". */
export function numbers(least: number, greatest: number): (text: string) => number[] {
  return text => text.split(',').map(number(least, greatest))
}

/**
 * Parses settings of differential privacy, such as "epsilon=8,clip=0.1". Names and ranges are checked where they are
 * used.
 */
export function privacy(text: string): PrivacyOptions {
  const pairs = text.split(',').map(pair => /^([a-z]+)=(\S+)$/.exec(pair.trim()) ?? [])
  const options = Object.fromEntries(pairs.map(([, name, value]) => [name, Number(value)]))
  if (pairs.every(([, name]) => name) && !Object.values(options).some(Number.isNaN)) return options
  throw new InvalidArgumentError('Expected settings such as epsilon=8 or epsilon=8,clip=0.1.')
}

/**
 * Moves a specification or an invitation that directly follows `--dashboard`, `--web` or `--serve` to the end of the
 * arguments. commander would otherwise take it for the optional port, as in `npm start -- run.yaml`.
 */
export function withOperandLast(args: readonly string[]): readonly string[] {
  const at = args.findIndex(
    (each, i) => /^--(dashboard|web|serve)$/.test(args[i - 1] ?? '') && /^(?!-)(\/.*|.*\.(ya?ml|json))$/i.test(each),
  )
  return at < 0 || args.includes('--') ? args : [...args.toSpliced(at, 1), '--', args[at]!]
}
