import type { Command } from 'commander'
import { openGate } from '../../peer/connection/open-gate.ts'
import { modelPath } from '../../tasks/models/fetch-models.ts'
import { readSecret } from '../../tasks/secrets.ts'
import { addEnergyOptions } from '../options/energy-options.ts'
import { addPeerOptions, addWeightsOption, type PeerOptions, peerInit } from '../options/peer-options.ts'
import { addLeadOptions, type LeadOptions } from '../options/round-options.ts'
import {
  addDashboardOption,
  addServeOption,
  addSharedTextOption,
  type DashboardOption,
  type ServeOption,
  type SharedTextOption,
} from '../options/server-options.ts'
import { addSettingOptions, type SettingOptions, withSettings } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addStart(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'start',
    summary: 'Start a run, print an invitation, and train',
    description:
      'The specification is optional: every key has a default. Run the same command again to resume. Only peers with the printed invitation can join, unless the run is public. On a cluster, run the same command on all nodes with the same key in MURMUR_RUN_KEY, or in the file that MURMUR_RUN_KEY_FILE names.',
    examples: [
      ['murmur start', 'Train the default model on the default corpus'],
      [
        'murmur start --base HuggingFaceTB/SmolLM2-135M-Instruct --data support.jsonl',
        'Fine-tune a pretrained model with LoRA',
      ],
      ['murmur start run.yaml --secure', "Hide each site's gradients from the others"],
      ['murmur start -d runs/plant --round next --min-sites 4', 'Announce the next round to the enrolled sites'],
      ['murmur start --web', 'Print a link with which browsers can join the training'],
      ['murmur start run.yaml --learning-rate 0.002 --set checkpoint.every=100', 'Change some settings of run.yaml'],
      ['murmur start run.yaml --listen /ip4/0.0.0.0/tcp/4001', 'Start your own run on a fixed port'],
      [
        'murmur start run.yaml --weights gpt2/model.safetensors',
        'Fine-tune GPT-2; joiners fetch the weights from the swarm',
      ],
      [
        'MURMUR_RUN_KEY_FILE=run.key murmur start run.yaml -l 0.0.0.0:4001 -b node1:4001 --wait-for 4',
        'Form one swarm of four nodes, started in any order',
      ],
      ['murmur start run.yaml --public', 'Let anyone join, without an invitation'],
      [
        'murmur start run.yaml --bootstrap /dns4/example.org/tcp/4001/p2p/12D3Koo...',
        'Find other peers through a bootstrap node',
      ],
    ],
  }).argument('[run.yaml]', 'Run specification; `murmur init` writes one')
  addServeOption(addDashboardOption(addEnergyOptions(addPeerOptions(addSettingOptions(addWeightsOption(command))))))
  addSharedTextOption(addLeadOptions(command))
    .option('--public', 'Admit anyone who can reach a peer of the run, without an invitation')
    .action(run(start))
}

async function start(
  context: CommandContext,
  options: PeerOptions &
    DashboardOption &
    ServeOption &
    SharedTextOption &
    SettingOptions &
    LeadOptions & { public?: boolean },
  path: string | undefined,
): Promise<void> {
  const { startPeer } = await import('../../peer/launch.ts')
  const { prepareStart } = await import('../../tasks/data/prepare-run.ts')
  const { lastName } = await import('../../run/migrations/site-name.ts')
  const { showPeer } = await import('../sessions/peer-session.ts')
  const { chosenOptions, noteStoredOptions } = await import('../options/site-flags.ts')
  const { runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const admission = await openGate(options, context.signal)
  const { identified, own } = await prepareStart(context, path, withSettings(options), readSecret('MURMUR_RUN_KEY'))
  const name = options.name ?? (own.nextRound ? await lastName(own.directory) : undefined)
  const chosen = await chosenOptions(context, options, 'founder')
  await noteStoredOptions(context, runPaths(own.directory), chosen)
  const weights = options.weights && (await modelPath(context, options.weights, { isStart: true }))
  await showPeer(
    context,
    (hooks, webSockets) =>
      startPeer(
        identified,
        {
          ...peerInit(options, own.directory, webSockets),
          ...own,
          admission,
          weights,
          shareExpert: options.shareExpert,
          // `own` may hold an earlier start's choice, which is no answer about new details.
          keepsDetails: options.redact === false,
          name,
          chosen,
          ...hooks,
        },
        context.signal,
      ),
    { ...options, data: own.data },
  )
}
