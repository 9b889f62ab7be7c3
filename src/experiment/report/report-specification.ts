import { type Measured, targetScoreOf } from '../score.ts'

/** The default name of the time axis. */
export const VIRTUAL = 'virtual time'

/**
 * Names the loss's unit. A script's loss has whatever unit its `evaluate` gives it, so none is named.
 * @param form a phrase with `*` for the unit
 */
export function lossUnit(specification: ReportSpecification, form: string, unit = 'nats per token'): string {
  return specification.command ? '' : form.replace('*', specification.mixesUnits ? 'nats' : inUnit(specification, unit))
}

/** Adapts one of the report's own phrases: "tokens" become "steps" where a script counted none, or "images". */
export const inUnit = ({ countsSteps, countsImages }: ReportSpecification, phrase: string): string =>
  phrase.replace('token', countsSteps ? 'step' : countsImages ? 'image' : 'token')

/** Names the target, as in "target loss" or "target accuracy". */
export const targetName = (specification: Measured): string => `target ${targetScoreOf(specification).name}`

/** Adapts one of the report's own phrases to the set that was scored: "validation" becomes "test". */
export const onSet = ({ isOnTestSet }: ReportSpecification, phrase: string): string =>
  isOnTestSet ? phrase.replace('validation', 'test').replace('Validation', 'Test') : phrase

/** The part of an experiment's specification that its report needs. */
export interface ReportSpecification extends Measured {
  readonly name: string
  /** The question, in one sentence. The report begins with its answer. */
  readonly question: string
  /** What is compared, and how. */
  readonly description?: string
  /** What the answer compares. @default time to target with a target, else loss at equal tokens */
  readonly measure?: string
  /** A condition with two of its labels: compares each arm under the second with itself under the first. @default compares the arms */
  readonly across?: Readonly<Record<string, readonly [from: string, to: string]>>
  /** The labels of each condition, in the order that the report uses. */
  readonly conditions?: Readonly<Record<string, object>>
  /** The answer to the question. @default written from the records */
  readonly answer?: string
  /** The whole specification as YAML, for the report's folder. */
  readonly text: string
  /** The arms' names, in the order of tables and figures. */
  readonly arms: readonly string[]
  /** The arm with which the others are compared. */
  readonly baseline: string
  readonly seeds: readonly number[]
  /** Non-inferiority margin, in nats per token. Must be > 0. */
  readonly margin?: number
  /** What the averaged model is to reach, in the measured metric or else the loss. */
  readonly target?: number
  /** Name of the records' time: 'time' for real processes. @default 'virtual time' */
  readonly timeLabel?: string
  /** The user's own script, whose `evaluate` measured the losses. */
  readonly command?: string
  /** Whether the script counted steps instead of tokens. `analyse` finds this in the records. */
  readonly countsSteps?: boolean
  readonly countsImages?: boolean
  /** Whether some cells count images and others tokens. */
  readonly mixesUnits?: boolean
  /** Whether the cells were scored on a test set. `analyse` finds this in the records. */
  readonly isOnTestSet?: boolean
  /** Sentences below the answer. */
  readonly findings?: readonly string[]
}
