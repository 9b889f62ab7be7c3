import type { Command } from 'commander'
import { repeated } from './arguments.ts'
import { addNetworkOptions, addPlaceOptions, type NetworkOptions, type PlaceOptions } from './network-options.ts'
import { shareExpertOption } from './path-options.ts'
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
