import type { Command } from 'commander'

const WHO = 'peer ids, IP addresses, networks such as 192.0.2.0/24, or @file with one per line'

/** Adds --allow and --deny, which decide which other peers this one accepts. */
export function addAdmissionOptions(command: Command): Command {
  return command
    .option('--allow <who...>', `Admit only these peers: ${WHO}`)
    .option('--deny <who...>', 'Never admit these peers; takes the same values as --allow')
}
