import type { Command } from 'commander'
import { modelPath } from '../../tasks/models/fetch-models.ts'
import { addEnergyOptions } from '../options/energy-options.ts'
import { addTrainingOptions, addWeightsOption, type TrainingOptions, trainingInit } from '../options/peer-options.ts'
import { addStartOverOptions } from '../options/round-options.ts'
import { addSettingOptions, type SettingOptions, withSettings } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addTrain(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'train',
    summary: 'Train alone, without peers',
    description:
      'Runs the training loop of a peer on all of the data. The same seed, thread count and machine give bit-identical parameters.',
    examples: [
      ['murmur train', 'Train the default model on the default corpus'],
      [
        'murmur train --base HuggingFaceTB/SmolLM2-135M-Instruct --data support.jsonl',
        'Fine-tune a pretrained model with LoRA',
      ],
      ['murmur train --steps 500 --set model.width=64', 'Change some settings'],
      ['murmur train run.yaml --threads 2 --directory runs/alone', 'Train your own run with two threads'],
    ],
  }).argument('[run.yaml]', 'Run specification; `murmur init` writes one')
  addStartOverOptions(addEnergyOptions(addTrainingOptions(addSettingOptions(addWeightsOption(command))))).action(
    run(train),
  )
}

async function train(
  context: CommandContext,
  options: TrainingOptions & SettingOptions,
  path: string | undefined,
): Promise<void> {
  const { trainAlone } = await import('../../peer/launch.ts')
  const { prepareStart } = await import('../../tasks/data/prepare-run.ts')
  const { showPeer } = await import('../sessions/peer-session.ts')
  const { identified, own } = await prepareStart(context, path, { ...withSettings(options), isAlone: true })
  const chosen = await (await import('../options/site-flags.ts')).chosenOptions(context, options, 'founder')
  const weights = options.weights && (await modelPath(context, options.weights, { isStart: true }))
  await showPeer(
    context,
    hooks =>
      trainAlone(
        identified,
        { ...trainingInit(options, own.directory), ...own, weights, chosen, ...hooks },
        context.signal,
      ),
    undefined,
    options,
  )
}
