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
        'When larger models write, unless a request says it: where this one is not sure or learned from other texts (auto, the default), or to check its answers (confirm)',
      ).choices(escalationModes),
    )
    .option(
      '--escalate-share <share>',
      'Share of answers that may be handed over for want of confidence (default: 0.2)',
      number(0, 1),
    )
    .option('--redact', 'Send no mail addresses, IBANs and long numbers to them; answers have them back')
    .option('--redact-names <file>', 'The same for names, one a line; implies --redact')
}
