import { isDeepStrictEqual } from 'node:util'
import { CHOOSERS, isMapping } from './merge.ts'

/** A setting that differs between two specifications. */
export interface Change {
  /** The setting's path, such as `optimizer.learningRate`. */
  key: string
  /** The earlier value; undefined where it was not set. */
  from: unknown
  to: unknown
}

/** Lists the settings that differ. If a mapping's kind, algorithm or policy differs, only that key is listed for it. */
export function changesBetween(before: unknown, after: unknown, place = ''): Change[] {
  if (isDeepStrictEqual(before, after)) return []
  if (!isMapping(before) || !isMapping(after)) return [{ key: place, from: before, to: after }]
  const chooser = CHOOSERS.find(key => before[key] !== after[key])
  const keys = chooser ? [chooser] : new Set([...Object.keys(before), ...Object.keys(after)])
  return [...keys].flatMap(key => changesBetween(before[key], after[key], place ? `${place}.${key}` : key))
}

const MOST_LISTED = 3

/** Summarises changes in at most a line: "steps 800 -> 1600, averaging.every 20 -> 10". */
export function listChanges(changes: readonly Change[]): string {
  const shown = (value: unknown) => {
    const text = value === undefined ? 'unset' : typeof value === 'string' ? value : JSON.stringify(value)
    return text.length > 40 ? `${text.slice(0, 12)}...` : text
  }
  const listed = changes.slice(0, MOST_LISTED).map(({ key, from, to }) => `${key} ${shown(from)} -> ${shown(to)}`)
  const more = changes.length - MOST_LISTED
  return listed.join(', ') + (more > 0 ? ` and ${more} more` : '')
}
