import { type Command, Option } from 'commander'
import { integer, layers } from '../options/arguments.ts'
import { MOST_THREADS, weightsOption } from '../options/compute-options.ts'
import { addNetworkOptions, addPlaceOptions } from '../options/network-options.ts'
import { PRETRAINED } from '../options/path-options.ts'
import { addCommand, lazily, type Runner } from './command.ts'

export function addLend(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'lend',
    summary: "Host a run's stage, or some layers of a model, for another machine",
    description:
      'The other machine keeps the prompt, the first layers and sampling. It sends activations, from which text can be recovered, so lend to and borrow from only people you trust. It needs the printed invitation, and the same model or a run directory with stage-0 of the same run. Every token costs a network round trip, so use this for models that fit on neither machine: see `murmur plan <model>`.',
    examples: [
      ['murmur lend runs/b', 'Lend the stage that this machine has trained'],
      [
        'murmur lend stage-1 --base HuggingFaceTB/SmolLM2-135M-Instruct',
        "Lend a copy of a site's parts/stage-1 on a fresh machine",
      ],
      ['murmur lend model.gguf', 'Lend the second half of the layers'],
      ['murmur lend model.gguf --layers 8-29', 'Lend layers 8 to 29, counted from 0'],
      [
        "murmur serve model.gguf --borrow '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'",
        'Use those layers from the other machine',
      ],
    ],
  })
    .argument('<model>', `Run directory of a later stage, or on both machines the same ${PRETRAINED}`)
    .option('--base <model>', "The run's base, if this machine lacks its blocks: a Hub name, a folder or a GGUF file")
    .option('--layers <first-last>', 'Layers to lend, counted from 0 (default: the second half)', layers)
    .option('--parallel <n>', 'Concurrent sequences in the KV cache, for all borrowers together', integer(1, 64), 4)
    .option('--context <n>', "Context length in tokens (default: the model's)", integer(2))
    .addOption(
      new Option(
        '--backend <name>',
        "Compute backend; auto picks the best that works; pytorch computes only a run's stage",
      )
        .choices(['auto', 'cpu', 'pytorch'])
        .default('auto'),
    )
    .addOption(weightsOption())
    .option('--threads <n>', 'Compute threads (default: 1)', integer(1, MOST_THREADS))
  addNetworkOptions(addPlaceOptions(command)).action(
    run(lazily(async () => (await import('../sessions/lend-layers.ts')).lendLayers)),
  )
}
