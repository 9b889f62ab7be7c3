import { type Command, Option } from 'commander'
import { type EscalationMode, escalationModes } from '../../serve/escalation/escalation.ts'
import type { RedactionOptions } from '../../tasks/options.ts'
import { number } from './arguments.ts'
import { addRuleOptions } from './privacy-options.ts'

/** The options that say when a server with `--larger` passes a request to a larger remote model, and what that sees. */
export interface EscalationOptions extends RedactionOptions {
  /** @default 'auto' */
  escalate?: EscalationMode
  /** @default 0.2 */
  escalateShare?: number
}

export function addEscalationOptions(command: Command): Command {
  command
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
      'Redact email addresses, long numbers and secret keys in escalated requests, and restore them in responses',
    )
  return addRuleOptions(command)
}
