import { type Command, Option } from 'commander'
import { type EscalationMode, escalationModes } from '../serve/escalation/escalation.ts'
import { number } from './arguments.ts'

/** When a service with `--larger` asks other peers, and what they see. */
export interface EscalationOptions {
  /** @default 'auto' */
  escalate?: EscalationMode
  /** @default 0.2 */
  escalateShare?: number
  redact?: true
  redactNames?: string
}

export function addEscalationOptions(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--escalate <when>',
        'When to use the remote model, unless a request chooses: auto (the default) on low confidence or out-of-distribution prompts, confirm to verify each response',
      ).choices(escalationModes),
    )
    .option(
      '--escalate-share <share>',
      'Fraction of requests that may be escalated for low confidence (default: 0.2)',
      number(0, 1),
    )
    .option(
      '--redact',
      'Redact email addresses, IBANs and long numbers in escalated requests, and restore them in responses',
    )
    .option('--redact-names <file>', 'Also redact the names in this file, one per line; implies --redact')
}
