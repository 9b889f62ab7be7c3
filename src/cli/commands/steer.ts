import type { Command } from 'commander'
import { addCommand, lazily, type Runner } from './command.ts'

const DEFAULT_DIRECTORY = 'runs/murmuration'

/** Adds the commands that steer a run: `stop`, `rollback`, `reset`, `remove` and `leave`. */
export function addSteering(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'stop',
    summary: 'End a run now, with one model and its report',
    description:
      "Signs an order with the run's key. Every site stops training, and ends as after its last step. Works whether or not this directory's peer is running. To train longer, begin the next round afterwards.",
    examples: [['murmur stop runs/mine', 'End the run that was started in runs/mine']],
  })
    .argument('[directory]', 'Run directory of the peer that started the run', DEFAULT_DIRECTORY)
    .action(run(lazily(async () => (await import('../sessions/steer.ts')).stopRun)))
  addCommand(program, {
    name: 'rollback',
    summary: 'Return all sites to the best model or a checkpoint',
    description:
      "Signs an order with the run's key, for example after a loss spike. Every site saves its current model, takes the chosen earlier one, resets its optimizer and trains on. A site that is away does so when it returns.",
    examples: [
      ['murmur rollback runs/mine', 'Go back to the model with the lowest validation loss'],
      [
        'murmur rollback runs/mine --to runs/mine/checkpoints/checkpoint-0000004000.safetensors',
        'Go back to a checkpoint',
      ],
    ],
  })
    .argument('[directory]', "Run directory of a training site that has the run's key", DEFAULT_DIRECTORY)
    .option('--to <checkpoint>', 'A checkpoint of this run (default: the best model)')
    .action(run(lazily(async () => (await import('../sessions/steer.ts')).rollBack)))
  addCommand(program, {
    name: 'reset',
    summary: 'Give up a lost stage, slice or expert, and train it anew',
    description:
      "Signs an order with the run's key. A run waits when a stage, slice or expert has lost its host and no member has a recent copy. After this order, the next host trains it from the beginning instead, and every site's result says so.",
    examples: [['murmur reset stage-1 -d runs/mine', 'Stop waiting for the host of stage-1']],
  })
    .argument('<shard>', 'The stage, slice or expert to give up, such as stage-1 or expert-2')
    .option('-d, --directory <path>', 'Run directory of the peer that started the run', DEFAULT_DIRECTORY)
    .action(run(lazily(async () => (await import('../sessions/steer.ts')).resetShard)))
  addCommand(program, {
    name: 'remove',
    summary: 'Remove a site from a run',
    description:
      "Revokes a site with the run's key, also for later rounds. The others stop waiting for it at once. Since the site could return under a new identity, the invitations so far are closed to newcomers, and a new one is printed.",
    examples: [['murmur remove laptop -d runs/mine', 'Remove the site that `murmur status` calls laptop']],
  })
    .argument('<site>', 'Name or peer id of the site to remove')
    .option('-d, --directory <path>', 'Run directory of the peer that started the run', DEFAULT_DIRECTORY)
    .action(run(lazily(async () => (await import('../sessions/steer.ts')).removeSite)))
  addCommand(program, {
    name: 'leave',
    summary: 'Withdraw this site from its run for good',
    description:
      'Tells the other sites not to wait for this one, and stops its peer if that is running. If you only press Ctrl-C, the others expect this site to return. A site that joined with --stay also leaves all later rounds.',
    examples: [['murmur leave runs/mine', 'Leave the run in runs/mine']],
  })
    .argument('<directory>', "This site's run directory")
    .option(
      '--invitation <text>',
      'The invitation that this site joined with; needed only if it was made with --for and the peer is not running',
    )
    .action(run(lazily(async () => (await import('../sessions/steer.ts')).leave)))
}
