import { type Command, Option } from 'commander'
import { backendChoices } from '../../compute/engine/engine.ts'
import { MurmurError } from '../../core/errors.ts'
import type { RunSettings } from '../../tasks/options.ts'
import type { PlanOptions } from '../../tasks/plan/plan-fine-tuning.ts'
import { bytes, integer, number, numbers } from '../options/arguments.ts'
import { dataOption, PRETRAINED, validationOption } from '../options/path-options.ts'
import { addSettingOptions, type SettingOptions, withSettings } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

type Options = SettingOptions & Omit<PlanOptions, keyof RunSettings>

export function addPlan(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'plan',
    summary: 'Estimate what a fine-tuning costs, or how to split a model',
    description:
      'With a base or --secure, it times a few steps on your data, and estimates duration, memory, disk and traffic. With a base and `stages`, it divides the blocks by the memory of the GPUs instead, and says whether the links are the limit.\n\nOtherwise it times one block and the head of a `gpt` or `llama` on this machine, and estimates training speed with full replicas, experts, pipeline stages and, if the round trip is under a millisecond, tensor-parallel slices. Nothing is trained. The peers of a running swarm report their memory, speed and bandwidth; options override these reports.\n\nFor a `.gguf` file, it estimates generation speed with the layers split between two machines, as with `murmur lend`.',
    examples: [
      [
        'murmur plan --base HuggingFaceTB/SmolLM2-135M-Instruct --data ours.jsonl --peers 4',
        'Estimate a fine-tuning of four sites like this one',
      ],
      ['murmur plan run.yaml --peers 4 --memory 8GB', 'Plan for four peers like this machine, with 8 GB each'],
      ['murmur plan run.yaml --speeds 1,1,0.5', 'Plan for two peers like this machine and one that is half as fast'],
      [
        'murmur plan --set model.layers=24 --set model.width=1024 --peers 8 --bandwidth 20',
        'Plan for a large model on slow links',
      ],
      ["murmur plan '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Plan for the peers of a running swarm'],
      [
        'murmur plan runs/murmuration --set model.layers=24',
        'Plan a larger model for the swarm of a peer on this machine',
      ],
      ['murmur plan model.gguf --memory 4GB', 'Compare generation on one machine with 4 GB and on two'],
    ],
  })
    .argument(
      '[run]',
      `Run specification; for a running swarm, an invitation or the run directory of a peer; or a ${PRETRAINED}`,
    )
    .option('--peers <n>', 'Number of peers (default: 2, with --secure 4, or those of the swarm)', integer(1, 1024))
    .option('--speeds <list>', 'Speed of each peer, where this machine is 1, such as 1,1,0.5', numbers(0.001, 1000))
    .option(
      '--memory <size>',
      'Memory of each peer or its GPU, such as 8GB or 24GB,8GB (default: as reported, or what is free here)',
      text => text.split(',').map(bytes),
    )
    .option(
      '--bandwidth <Mb/s>',
      'Bandwidth of each peer, up and down (default: as measured, or 100)',
      number(0.1, 1e6),
    )
    .option('--latency <ms>', 'Latency between two peers, one way (default: as measured, or 25)', number(0, 10_000))
    .option('--threads <n>', "Compute threads (default: this machine's cores)", integer(1))
    .addOption(dataOption())
    .addOption(validationOption())
    .addOption(
      new Option('--backend <name>', 'Compute backend of a fine-tuning (default: auto)').choices(backendChoices),
    )
  addSettingOptions(command).action(run(plan))
}

async function plan(context: CommandContext, options: Options, run: string | undefined): Promise<void> {
  const { planRun } = await import('../../tasks/plan/plan-run.ts')
  const { describePlan } = await import('../results/plan-text.ts')
  const planned = await planRun(context, run, withSettings(options))
  context.output.result(planned.figures, () => describePlan(planned))
  if (planned.obstacle) throw new MurmurError({ code: 'USAGE', message: planned.obstacle })
}
