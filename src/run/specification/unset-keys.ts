import { valueAt } from '../../core/settings/problems.ts'

/**
 * What a user has left to the defaults. This is plain data, so every copy of a specification has it. It does not enter
 * the run's id.
 */
export interface Choices {
  /** The dotted keys that the user did not set, each with its present value or null. A program that changes a value has set it. `averaging` stands for its algorithm. */
  unset: Readonly<Record<string, unknown>>
  /** The keys that the user wrote under `averaging`. */
  averaging: readonly string[]
  /** The settings of the user's file and flags, without any default. */
  written: Readonly<Record<string, unknown>>
  /** The settings as they were parsed, until `withRequest` has added to `written` what a program changed since. */
  parsed?: object | undefined
}

export const settingAt = (run: unknown, key: string): unknown => valueAt(run, key.split('.'))

/** Whether a default may still change this key. */
export function isUnset(run: { choices?: Choices | undefined }, key: string): boolean {
  return JSON.stringify(run.choices?.unset[key]) === JSON.stringify(settingAt(run, key) ?? null)
}

/** Whether the user has written no key at all under `averaging`. */
export const leavesAveraging = (run: { choices?: Choices | undefined }): boolean =>
  isUnset(run, 'averaging') && run.choices?.averaging.length === 0

/** Returns the entries of `Choices.unset` for these keys. */
export function unsetEntries(run: unknown, keys: readonly string[]): Choices['unset'] {
  return Object.fromEntries(keys.map(key => [key, settingAt(run, key) ?? null]))
}

/** Returns the settings alone, as a run stores and compares them. */
export function withoutChoices<T extends { choices?: Choices | undefined }>({
  choices: _,
  ...run
}: T): Omit<T, 'choices'> {
  return run
}
