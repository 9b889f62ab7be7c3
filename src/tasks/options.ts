import { resolve } from 'node:path'
import { openRedactor } from '../compute/data/personal/open-redactor.ts'
import type { Redaction } from '../compute/data/personal/redaction.ts'
import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import type { BackendChoice, Precision } from '../compute/engine/engine.ts'
import type { ComputeInit } from '../compute/trainer/trainer-config.ts'
import { expandHome } from '../core/files/home-directory.ts'
import type { ModelUse } from '../run/checkpoint/model-audience.ts'
import type { Override } from '../run/specification/overrides.ts'

// The options that several tasks share. The command line has a flag of the same name for each.

/** Options of every command that runs a model. */
interface EngineOptions {
  backend: BackendChoice
  threads?: number
  strict?: boolean
}

/** The further options of commands that run a model's training graph. */
export interface ComputeOptions extends EngineOptions {
  precision: Precision
  microBatches: number
  memory?: number
}

export function computeInit(options: ComputeOptions): ComputeInit {
  const { backend, threads, strict, precision, microBatches, memory } = options
  return { backend, threads, strict, precision, microBatches, memory }
}

/** Options of the commands whose model may be too large for this machine. */
export interface BorrowOptions {
  borrow?: string[]
  borrowAlways?: true
}

/** The options of the commands that generate text. */
export interface WriterOptions extends EngineOptions, BorrowOptions {
  weights?: WeightFormat
  data?: string[]
  model?: string
  expert?: string | false
  from?: string[]
  variant?: string
  latency?: number
  /** Whether the model answers other peers' requests, which only `serve` offers. */
  share?: true
  shareExpert?: boolean
}

export const audienceOf = ({ share }: Pick<WriterOptions, 'share'>): ModelUse['audience'] => (share ? 'others' : 'home')

export interface RedactionOptions {
  redact?: boolean
  redactNames?: string
  redactRules?: string
}

/**
 * Returns the redaction of personal details that the options ask for, or undefined if the user chose nothing. Faulty
 * files of names or rules are refused here, before a run remembers them.
 * @throws MurmurError see `readRules`
 */
export async function redactionOf({
  redact,
  redactNames,
  redactRules,
}: RedactionOptions): Promise<Redaction | undefined> {
  if ((redact ?? redactNames ?? redactRules) === undefined) return undefined
  const [names, rules] = [redactNames, redactRules].map(path => (path === undefined ? path : resolve(expandHome(path))))
  const redaction = { replace: redact ?? true, names, rules }
  await openRedactor(redaction)
  return redaction
}

/** What a user says about a run beside its run.yaml. */
export interface RunSettings {
  overrides: readonly Override[]
  /** Whether the next round is asked for, which inherits the settings of the last. @default false */
  nextRound?: boolean
  /** Whether the overrides suffice for a first round, which has nothing to inherit. @default false */
  namesModel?: boolean
}
