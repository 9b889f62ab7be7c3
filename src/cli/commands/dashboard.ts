import type { Command } from 'commander'
import { integer } from '../options/arguments.ts'
import { healthOption, waitTimeoutOption } from '../options/cluster-options.ts'
import { addCommand, lazily, type Runner } from './command.ts'

export function addDashboard(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'dashboard',
    summary: 'Watch, replay or compare runs in the browser',
    description:
      'Reads a run directory and follows it while peers write to it. Lists the runs of a directory that has several, to open and to compare them. Given an invitation, joins the swarm as an observer, which trains nothing and receives heartbeats only. Other machines can open the page only with --host; the printed link then contains a token.',
    examples: [
      ['murmur dashboard', 'Show the run in runs/murmuration'],
      ['murmur dashboard runs/demo-2026-11-21T02-57-28', 'Show all peers of a demo'],
      ['murmur dashboard runs/', 'List all runs and compare their curves'],
      ["murmur dashboard '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Observe a remote swarm'],
      ['murmur dashboard --host 0.0.0.0 --port 8080', 'Serve other machines too'],
    ],
  })
    .argument(
      '[run]',
      'Run directory, a directory of several runs, or invitation (default: MURMUR_INVITATION, or runs/murmuration)',
    )
    .option('-p, --port <n>', 'Port to serve on; 0 picks a free one (default: 8787, or a free one)', integer(0, 65_535))
    .option('--host <address>', 'Network address to listen on; 0.0.0.0 lets other machines connect', '127.0.0.1')
    .addOption(waitTimeoutOption("How long to look for the invitation's run (default: 20s)"))
    .addOption(healthOption())
    .action(run(lazily(async () => (await import('../sessions/show-dashboard.ts')).showDashboard)))
}
