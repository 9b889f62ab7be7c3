import type { Command } from 'commander'
import { openGate } from '../admission-options.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { addDashboardOption, type DashboardOption } from '../dashboard-option.ts'
import { modelPath } from '../fetch-models.ts'
import { addPeerOptions, addWeightsOption, type PeerOptions, peerInit } from '../peer-options.ts'
import { addServeOption, type ServeOption } from '../serve-option.ts'
import { addSettingOptions, overridesOf, type SettingOptions } from '../setting-options.ts'
import { addSharedTextOption, type SharedTextOption } from '../web-option.ts'

export function addStart(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'start',
    summary: 'Start a run, print an invitation, and train',
    description:
      'The specification is optional: every key has a default. Run the same command again to resume. Only peers with the printed invitation can join, unless the run is public.',
    examples: [
      ['murmur start', 'Train the default model on the default corpus'],
      [
        'murmur start --base HuggingFaceTB/SmolLM2-135M-Instruct --data support.jsonl',
        'Fine-tune a pretrained model with LoRA',
      ],
      ['murmur start --web', 'Print a link, by which browsers of phones and computers train with it'],
      ['murmur start run.yaml --learning-rate 0.002 --set averaging.every=10', 'Change some settings of run.yaml'],
      ['murmur start run.yaml --listen /ip4/0.0.0.0/tcp/4001', 'Start your own run on a fixed port'],
      [
        'murmur start run.yaml --weights gpt2/model.safetensors',
        'Fine-tune GPT-2; joiners fetch the weights from the swarm',
      ],
      ['murmur start run.yaml --public', 'Let everybody join who reaches a peer of the run'],
      [
        'murmur start run.yaml --bootstrap /dns4/example.org/tcp/4001/p2p/12D3Koo...',
        'Find other peers through a bootstrap node',
      ],
    ],
  }).argument('[run.yaml]', 'Run specification; `murmur init` writes one')
  addServeOption(addDashboardOption(addPeerOptions(addSettingOptions(addWeightsOption(command)))))
  addSharedTextOption(command)
    .option('--public', 'Let everybody join who reaches a peer of the run, without an invitation')
    .action(run(start))
}

async function start(
  context: CommandContext,
  options: PeerOptions & DashboardOption & ServeOption & SharedTextOption & SettingOptions & { public?: boolean },
  path: string | undefined,
): Promise<void> {
  const { loadSpecification } = await import('../../peer/specification/load.ts')
  const { startPeer } = await import('../../peer/launch.ts')
  const { prepareRun } = await import('../prepare-run.ts')
  const { showPeer } = await import('../peer-session.ts')
  const { specification, directory, model } = await loadSpecification(path, {
    overrides: overridesOf(options),
    data: options.data,
    model: options.model,
    resumes: { directory: options.directory },
  })
  const admission = await openGate(options, context.signal)
  const origin = { path, overrides: overridesOf(options), directory: options.directory ?? directory }
  const { identified, files } = await prepareRun(context, specification, origin, options)
  const weights = options.weights && (await modelPath(context, options.weights))
  await showPeer(
    context,
    (hooks, webSockets) =>
      startPeer(
        identified,
        {
          ...peerInit(options, directory, webSockets),
          ...files,
          admission,
          public: options.public,
          model,
          weights,
          ...hooks,
        },
        context.signal,
      ),
    { ...options, ...files },
  )
}
