import type { Command } from 'commander'
import { addPlaceOptions, addSwarmOptions } from '../options/peer-options.ts'
import { acceptExposureOption } from '../options/privacy-options.ts'
import { addLeadOptions } from '../options/round-options.ts'
import { addDashboardOption } from '../options/server-options.ts'
import { addCommand, lazily, type Runner } from './command.ts'

export function addBridge(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'bridge',
    summary: "Run the peer of another program's training loop",
    description:
      'The Python package murmur_mesh starts this command, with a socket as its standard input. Its keyword arguments are the options below. See docs/guides/pytorch.md, and docs/reference/external-trainers.md for the protocol.',
    examples: [['murmur bridge --directory runs/site-a --wait-for 3', 'What murmur_mesh.start(..., wait_for=3) runs']],
  })
  command.option('--secure', 'Start the run with secure aggregation, or refuse to join one without it')
  command.addOption(acceptExposureOption())
  addDashboardOption(addSwarmOptions(addPlaceOptions(addLeadOptions(command)))).action(
    run(lazily(async () => (await import('../sessions/run-bridge.ts')).runBridge)),
  )
}
