import type { Choices } from './unset-keys.ts'

/**
 * The editions of the defaults, each named after the release that introduced it. A run directory retains the edition
 * that it began with, so that the same command gives the same run after an upgrade.
 */
export const EDITIONS = {
  /** The edition of a directory that stores none, because a release up to 0.8.0 began it. */
  first: 1,
  '0.9': 2,
} as const

/** The edition that a new run directory gets. */
export const NEWEST_EDITION: number = EDITIONS['0.9']

interface Run {
  choices?: Choices | undefined
}

/** Returns the run with its directory's edition, which the rules for defaults then follow. */
export function withEdition<T extends Run>(run: T, edition: number): T {
  return run.choices ? { ...run, choices: { ...run.choices, edition } } : run
}

/** Whether a run gets the defaults that came with an edition. A run that is in no directory gets the newest. */
export const hasEdition = (run: Run, edition: number): boolean => (run.choices?.edition ?? NEWEST_EDITION) >= edition

/**
 * Returns a directory's runs unless it stores an edition. Up to 0.8.0, only their values tell which release's defaults
 * they have. A default that changes now asks `hasEdition` instead.
 */
export function withoutEdition<T>(run: Run, stored: readonly T[]): readonly T[] {
  return (run.choices?.edition ?? EDITIONS.first) === EDITIONS.first ? stored : []
}
