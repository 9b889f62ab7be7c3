import type { AlgorithmFacts } from './default-algorithm.ts'
import type { RunSpecification } from './schema.ts'

/** What defaults depend on, by the stage at which it becomes known. */
export interface Facts {
  /** The user's file and flags have been read. */
  file?: {
    isFineTuning?: boolean | undefined
    /** Whether the command has `--privacy`. */
    isPrivate?: boolean | undefined
    /** The files of `--data`. */
    data?: readonly string[] | undefined
  }
  /** The run's first parameters are known. */
  weights?: { isPretrained: boolean }
  /** The founder's data has been found. */
  data?: {
    hasSites: boolean
    /** Whether nobody else would train on a part of it that the founder left out. */
    isUnshared?: boolean
  }
  /** The founder's data has been opened, for a run with `epochs`. An example has `tokens` on average. */
  size?: { tokens: number; epochs: number | 'auto'; epochSteps: number }
  /** The founder's examples have been counted, for a run with `epochs`. */
  count?: { epochs: number | 'auto'; epochSteps: number }
  /** The run is about to get its id. */
  start?: AlgorithmFacts
}

export type DefaultRule = {
  [Stage in keyof Facts]-?: {
    stage: Stage
    key: string
    /**
     * Returns the key's default, or undefined to leave the key as it is. A rule sees what the rules before it have set.
     */
    value(run: RunSpecification, facts: NonNullable<Facts[Stage]>): unknown
    /** Whether the rule may set its key. @default the user has left the key unset */
    isOpen?(run: RunSpecification): boolean
  }
}[keyof Facts]

export const when = <T>(condition: unknown, value: T): T | undefined => (condition ? value : undefined)
