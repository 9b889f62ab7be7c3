import { stripVTControlCharacters } from 'node:util'
import prettyBytes from 'pretty-bytes'
import prettyMilliseconds from 'pretty-ms'
import { count, score } from '../browser/format.ts'
import type { TokenizerConfig } from '../compute/data/tokenizers/open-tokenizer.ts'
import type { DataUnit } from '../core/events/data-unit.ts'
import type { Cost } from '../core/events/telemetry.ts'
import { metricTitle } from '../dashboard/page/figures.ts'

export function formatBytes(bytes: number): string {
  return prettyBytes(bytes)
}

/** Formats a duration in its two largest units, such as "1m 5s". */
export function formatDuration(ms: number): string {
  return prettyMilliseconds(Math.round(ms), { unitCount: 2, secondsDecimalDigits: ms < 10_000 ? 1 : 0 })
}

/** Formats a count briefly, such as "950", "12.3k" or "4.56M". */
export function formatCount(value: number): string {
  return Number.isFinite(value) ? count(value) : String(value)
}

/** Formats a number with three significant digits, and without an exponent for large values: "0.0123", "1230". */
export function formatRough(value: number): string {
  return Math.abs(value) < 999.5 ? value.toPrecision(3) : String(Number(value.toPrecision(3)))
}

export function formatLoss(loss: number): string {
  return loss.toFixed(4)
}

/** Formats metrics so that they can follow a loss, such as ", accuracy 0.9123". The text is empty without metrics. */
export function formatMetrics(metrics: Readonly<Record<string, number>> = {}, ofTokens = false): string {
  return Object.entries(metrics)
    .map(([name, value]) => `, ${metricTitle(name, ofTokens)} ${score(value)}`)
    .join('')
}

/** Formats a validation's loss and metrics. A user's trainer may have validated without a loss. */
export function formatValidation(
  lossText: string | false,
  metrics: Readonly<Record<string, number>> | undefined,
  ofTokens: boolean,
): string {
  const others = formatMetrics(metrics, ofTokens)
  return lossText ? lossText + others : others.slice(', '.length)
}

export function formatPercent(fraction: number): string {
  return `${Math.round(fraction * 100)}%`
}

/** Shortens a peer id to its end, because all Ed25519 ids begin alike. */
export function shortPeer(peer: string): string {
  return peer.length > 12 ? `…${peer.slice(-6)}` : peer
}

/** Describes a tokenizer in a few words that are the same on every machine. */
export function describeTokenizer(tokenizer: TokenizerConfig): string {
  return tokenizer.kind === 'file' ? `${tokenizer.file}, SHA-256 ${tokenizer.sha256}` : tokenizer.kind
}

/** Formats a time as "12:51" in the reader's time zone, with the date if that is not today's. */
export function formatMoment(time: number, now: number): string {
  const [date, clock] = localDateAndClock(time)
  return date === localDateAndClock(now)[0] ? clock : `${clock} on ${date}`
}

function localDateAndClock(time: number): [date: string, clock: string] {
  const local = new Date(time)
  const two = (value: number) => String(value).padStart(2, '0')
  return [
    `${local.getFullYear()}-${two(local.getMonth() + 1)}-${two(local.getDate())}`,
    `${two(local.getHours())}:${two(local.getMinutes())}`,
  ]
}

/**
 * Removes escape sequences and replaces control characters, because other peers' text must not control the terminal.
 */
export function printable(text: string): string {
  return stripVTControlCharacters(text).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ')
}

/**
 * Formats a cost, such as "per token: 0.120 ms of CPU, 78.1 bytes sent, 0.00360 J (rapl)". A peer without tokens of its
 * own, such as the host of a later pipeline stage, gets totals instead.
 */
export function costText(
  { cpuSeconds, cpuSecondsPerToken, bytesPerToken, energy }: Cost,
  unit: DataUnit = 'token',
): string {
  const [cpu, joules] =
    cpuSecondsPerToken === null
      ? [`in total: ${formatRough(cpuSeconds)} s`, energy?.joules]
      : [`per ${unit}: ${formatRough(1000 * cpuSecondsPerToken)} ms`, energy?.joulesPerToken]
  return [
    `${cpu} of CPU`,
    bytesPerToken && `${formatRough(bytesPerToken)} bytes sent`,
    joules && `${formatRough(joules)} J (${energy?.sources.join(', ')})`,
  ]
    .filter(Boolean)
    .join(', ')
}
