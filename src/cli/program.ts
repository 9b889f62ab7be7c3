import { Command } from 'commander'
import { version } from '../core/version.ts'
import { addAudit } from './commands/audit.ts'
import { addBench } from './commands/bench.ts'
import { addBootstrap } from './commands/bootstrap.ts'
import { addBridge } from './commands/bridge.ts'
import { addCache } from './commands/cache.ts'
import { addChaos } from './commands/chaos.ts'
import { type Runner, withLocalData } from './commands/command.ts'
import { addCompare } from './commands/compare.ts'
import { addDashboard } from './commands/dashboard.ts'
import { addData } from './commands/data.ts'
import { addDemo } from './commands/demo.ts'
import { addDoctor } from './commands/doctor.ts'
import { addEvaluate } from './commands/evaluate.ts'
import { addExperiment } from './commands/experiment.ts'
import { addExport } from './commands/export.ts'
import { addGenerate } from './commands/generate.ts'
import { addIdentity } from './commands/identity.ts'
import { addInit } from './commands/init.ts'
import { addInspect } from './commands/inspect.ts'
import { addInvite } from './commands/invite.ts'
import { addJoin } from './commands/join.ts'
import { addLend } from './commands/lend.ts'
import { addPlan } from './commands/plan.ts'
import { addQuantize } from './commands/quantize.ts'
import { addReport } from './commands/report.ts'
import { addRounds } from './commands/rounds.ts'
import { addServe } from './commands/serve.ts'
import { addShrink } from './commands/shrink.ts'
import { addSnapshot } from './commands/snapshot.ts'
import { addStart } from './commands/start.ts'
import { addStatus } from './commands/status.ts'
import { addSteering } from './commands/steer.ts'
import { addTrain } from './commands/train.ts'
import { formatHelp, setExamples } from './options/format-help.ts'
import type { Output } from './terminal/output.ts'

export interface ProgramComponents {
  run: Runner
  output: Output
}

/** Builds the command line, to which every command adds itself. Nothing heavy is imported before a command runs. */
export function createProgram({ run: runner, output }: ProgramComponents): Command {
  const run = withLocalData(runner)
  const program = new Command('murmur')
    .summary(
      'Federated training without a server: each site trains on its own data, and averages parameters directly with the others.',
    )
    .version(version(), '-V, --version', 'Print the version')
    .helpOption('-h, --help', 'Print a summary (-h) or the full help (--help)')
    .configureHelp({ formatHelp })
    .option('--json', 'Print results as JSON')
    .option('--quiet', 'Print only results and errors')
    .exitOverride()
    .configureOutput({
      writeOut: text => output.help(text, true),
      writeErr: text => output.help(text, false),
      outputError: () => {}, // main prints the thrown error
    })
    .enablePositionalOptions()
    .showSuggestionAfterError()
  setExamples(program, [
    ['murmur demo', 'Watch a small swarm train on this machine'],
    [
      'murmur start --base HuggingFaceTB/SmolLM2-135M-Instruct --data ours.jsonl',
      'Fine-tune a model on your data, and print an invitation',
    ],
    ["murmur join '<invitation>' --data theirs.jsonl", 'Join from another site, whose data stays there'],
  ])
  program.commandsGroup('Your first run:')
  addDemo(program, run)
  addData(program, run)
  addStart(program, run)
  addJoin(program, run)
  addStatus(program, run)
  addReport(program, run)
  addServe(program, run)
  program.commandsGroup('Prepare a run:')
  addInit(program, run)
  addPlan(program, run)
  addInvite(program, run)
  addIdentity(program, run)
  addBootstrap(program, run)
  addCache(program, run)
  program.commandsGroup('Watch and steer a run:')
  addDashboard(program, run)
  addAudit(program, run)
  addSteering(program, run)
  program.commandsGroup('Train in rounds (see `start --round` and `join --stay`):')
  addRounds(program, run)
  program.commandsGroup('Train in other ways:')
  addTrain(program, run)
  addBridge(program, run)
  program.commandsGroup('Use a model:')
  addInspect(program, run)
  addEvaluate(program, run)
  addCompare(program, run)
  addGenerate(program, run)
  addLend(program, run)
  addExport(program, run)
  addQuantize(program, run)
  addShrink(program, run)
  addSnapshot(program, run)
  program.commandsGroup('Measure:')
  addExperiment(program, run)
  addBench(program, run)
  addChaos(program, run)
  program.commandsGroup('Get help:')
  addDoctor(program, run)
  program.helpCommand('help [command]', 'Print help for a command')
  return program
}
