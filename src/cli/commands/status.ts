import type { Command } from 'commander'
import { number } from '../options/arguments.ts'
import { addCommand, lazily, type Runner } from './command.ts'

export function addStatus(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'status',
    summary: 'Show a run, or a list of runs, in the terminal',
    description:
      "Shows the dashboard's peers, curves and exchanges as text, or the runs of a directory that has several. Reads a run directory, or joins a swarm as an observer when given an invitation.",
    examples: [
      ['murmur status', 'Show the run in runs/murmuration'],
      ['murmur status runs/demo-2026-11-21T02-57-28 --watch', 'Follow all peers of a demo'],
      ['murmur status runs/', 'List all runs in the directory'],
      ["murmur status '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Observe a remote swarm'],
      ['murmur status runs/murmuration --json', "Print the JSON of the dashboard's /api/state"],
    ],
  })
    .argument('[run]', 'Run directory or invitation (default: runs/murmuration)')
    .option('-w, --watch', 'Refresh until Ctrl-C; prints every five seconds if stdout is not a terminal')
    .option(
      '--listen <seconds>',
      'Time to collect heartbeats from a remote swarm, or the states of enrolled sites',
      number(0, 3600),
      5,
    )
    .action(run(lazily(async () => (await import('../sessions/show-status.ts')).showStatus)))
}
