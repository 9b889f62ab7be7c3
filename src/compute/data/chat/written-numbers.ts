// JavaScript, and so the Jinja engine, would turn 4.50 into 4.5 and round a tracking number. Such numbers travel as marked strings until
// they are text. The mark is random, so that no user's text has it.

const MARK = `number${crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36)}x`
const MARKED = new RegExp(`(["']?)${MARK}([-+.\\deE]+)x\\1`, 'g')

/**
 * Matches JSON with a number whose spelling may change. Other JSON is parsed without a reviver, which is several times
 * slower.
 */
const MAY_CHANGE = /[:,[]\s*(-0|-?(\d{16}|\d+[.eE]))/

export const writtenNumber = (text: string): number | string =>
  String(Number(text)) === text ? Number(text) : `${MARK}${text}x`

export const isWrittenNumber = (value: unknown): boolean => typeof value === 'string' && value.startsWith(MARK)

/** Parses JSON like `JSON.parse`, but preserves the spelling of numbers. @throws SyntaxError */
export function parseAsWritten(json: string): unknown {
  if (!MAY_CHANGE.test(json)) return JSON.parse(json)
  return JSON.parse(json, (_, value: unknown, context?: { source: string }) =>
    typeof value === 'number' && context ? writtenNumber(context.source) : value,
  )
}

/** Puts the numbers back into a text or JSON that was made of such values. */
export const withNumbers = (text: string): string => (text.includes(MARK) ? text.replaceAll(MARKED, '$2') : text)
