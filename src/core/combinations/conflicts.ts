import { type ErrorCode, MurmurError } from '../errors.ts'
import type { Features } from './features.ts'
import { RULES } from './rules.ts'

type Details = Readonly<Record<string, unknown>>

/** A broken `Rule`. */
export interface Conflict {
  key: string | undefined
  code: ErrorCode
  message: string
}

/** Lists the rules that the features in use break. `details` are handed to the rules' messages. */
export function conflictsOf(used: Features, details: Details = {}): Conflict[] {
  return RULES.flatMap(rule => {
    const [one, other] = [rule.any, rule.with].map(features => features.find(feature => used[feature]))
    if (!one || !other) return []
    return { key: rule.key?.(one), code: rule.code ?? 'USAGE', message: rule.message(one, other, details) }
  })
}

/** @throws MurmurError `USAGE`, `BACKEND_UNAVAILABLE` for the first two features that do not combine */
export function requireCombinable(used: Features, details: Details = {}): void {
  const [conflict] = conflictsOf(used, details)
  if (!conflict) return
  const { key, code, message } = conflict
  throw new MurmurError({ code, message: key ? `Expected \`${key}\` to be ${message}` : message, details })
}
