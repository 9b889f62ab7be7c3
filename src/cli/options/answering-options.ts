import { type Command, Option } from 'commander'
import { type EscalationMode, escalationModes } from '../../serve/escalation/escalation.ts'
import type { RedactionOptions } from '../../tasks/options.ts'
import { number, repeated } from './arguments.ts'
import { addNetworkOptions, addPlaceOptions, type NetworkOptions, type PlaceOptions } from './network-options.ts'
import { shareExpertOption } from './path-options.ts'
import { addRuleOptions } from './privacy-options.ts'
import { addDashboardOption, type DashboardOption } from './server-options.ts'

/** The options of a server that answers other peers' inference requests, or escalates its own to them. */
export interface AnsweringOptions extends NetworkOptions, PlaceOptions, DashboardOption {
  share?: true
  larger?: string[]
}

export function addAnsweringOptions(command: Command): Command {
  command
    .option('--share', 'Let other peers use the model, and print an invitation for them')
    .addOption(shareExpertOption())
    .option(
      '--larger <invitation>',
      'Escalate requests to the remote server whose `--share` printed this invitation; repeatable',
      repeated,
    )
  return addDashboardOption(addNetworkOptions(addPlaceOptions(command)))
}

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
