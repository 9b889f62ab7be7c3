import { resolve } from 'node:path'
import type { Command } from 'commander'
import { openRedactor } from '../compute/data/personal/open-redactor.ts'
import type { Redaction } from '../compute/data/personal/redaction.ts'
import { expandHome } from '../core/expand-home.ts'

export interface RedactionOptions {
  redact?: boolean
  redactNames?: string
  redactRules?: string
}

export function addRuleOptions(command: Command): Command {
  return command
    .option('--redact-names <file>', 'Also redact the names in this file, one per line; implies --redact')
    .option('--redact-rules <file>', 'YAML file with patterns of your own and values to keep; implies --redact')
}

export function addRedactionOptions(command: Command): Command {
  command
    .option(
      '--redact',
      'Replace e-mail addresses, long numbers and secret keys in your data by placeholders; a run directory remembers this',
    )
    .option('--no-redact', 'Train on the personal details in your data as they are; a run directory remembers this too')
  return addRuleOptions(command)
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
