import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { requireApart } from '../../compute/data/paths/find-documents.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import type { JoinInit, LaunchInit, StartInit } from '../../peer/launch.ts'
import { type ComputeOptions, computeInit, type RedactionOptions } from '../../tasks/options.ts'
import { readSecret } from '../../tasks/secrets.ts'
import { integer, label, number, peerName, privacy } from './arguments.ts'
import { failOnInterruptOption, healthOption, waitTimeoutOption } from './cluster-options.ts'
import { addComputeOptions } from './compute-options.ts'
import type { EnergyOptions } from './energy-options.ts'
import { addNetworkOptions, type NetworkOptions, networkInit } from './network-options.ts'
import { dataOption, modelOption, validationOption } from './path-options.ts'
import { addRedactionOptions, shareModelOption } from './privacy-options.ts'

/** Options of every command that trains. */
export interface TrainingOptions
  extends ComputeOptions,
    EnergyOptions,
    RedactionOptions,
    Pick<
      LaunchInit,
      | 'name'
      | 'partition'
      | 'data'
      | 'validation'
      | 'model'
      | 'rule'
      | 'privacy'
      | 'shareMetrics'
      | 'tensorboard'
      | 'migrate'
    > {
  directory?: string
  weights?: string
}

/** Further options of commands whose peer joins a swarm. */
export interface PeerOptions
  extends TrainingOptions,
    NetworkOptions,
    Pick<
      JoinInit,
      'train' | 'linger' | 'moments' | 'finalMean' | 'collect' | 'allowMissing' | 'waitTimeout' | 'region'
    > {
  waitFor?: number
  failOnInterrupt?: boolean
  host?: string[]
  ownText?: boolean
}

export const addMigrateOption = (command: Command): Command =>
  command.option('--migrate', 'Go on with a stored run that cannot train exactly as it began; asked at a terminal')

export function addPlaceOptions(command: Command): Command {
  return addMigrateOption(command)
    .option('-d, --directory <path>', 'Run directory with identity, records and checkpoints (default: below runs/)')
    .option('--name <name>', "This peer's name, which others see (default: this host's name)", peerName)
    .option('--rule <file>', "Your copy of the run's own averaging rule (default: what your run.yaml names)")
    .option('--tensorboard <folder>', "Write this peer's curves for TensorBoard while it trains")
    .option(
      '--share-metrics',
      "Let other sites and reports show this site's losses and metrics (default, except with --privacy, which never shares the training loss)",
    )
    .option('--no-share-metrics', "Keep this site's losses and metrics on this machine")
}

export function addTrainingOptions(command: Command): Command {
  const described = addPlaceOptions(command)
    .option('--partition <i>', 'Partition of the data to train on, from 0 (default: the least used)', integer(0))
    .addOption(dataOption())
    .addOption(validationOption())
    .addOption(modelOption())
    .option(
      '--privacy <settings>',
      'Train with differential privacy (DP-SGD): epsilon=8, optionally followed by rounds, clip, delta or noise after commas',
      privacy,
    )
  return addComputeOptions(addRedactionOptions(described))
}

export function addWeightsOption(command: Command): Command {
  return command.option(
    '--weights <path>',
    'Model to start from, instead of random weights: a GPT-2 or Llama as a Hugging Face Hub name or folder, a safetensors or GGUF file, a checkpoint, a run directory or a PEFT adapter',
  )
}

export function addPeerOptions(command: Command): Command {
  return addSwarmOptions(addTrainingOptions(command))
    .addOption(shareModelOption())
    .option(
      '--host <shard...>',
      'What this peer trains of a split model (not a network address): one stage or slice, such as stage-1, or experts, such as expert-2 or all (default: what the fewest peers host)',
    )
    .option(
      '--collect',
      'Fetch all stages, slices or experts when the run ends (default: only on peers that host the first stage, slice or expert)',
    )
    .option('--no-collect', "Keep only this peer's own stage, slice or experts when the run ends")
    .option('--own-text', "Train this peer's expert on all of its text, bypassing the router")
}

/** Adds the options of a peer that do not depend on what trains its model. */
export function addSwarmOptions(command: Command): Command {
  return addNetworkOptions(command)
    .option(
      '--wait-for <n>',
      'Peers to wait for before the first step, this one included; 1 begins alone (default: a founder with its own data waits for a second site)',
      integer(1),
    )
    .option('--allow-missing', 'Exit with 0 instead of 39 if the final model lacks a site')
    .option(
      '--linger <seconds>',
      'How long to wait for a site that is away, slow, stalled or unfinished (default: 600; on a shared corpus 30)',
      number(0, 86_400),
    )
    .addOption(
      new Option(
        '--moments <which>',
        'Optimizer moments to share with other peers; `second` reveals less about recent examples (default: both)',
      ).choices(['both', 'second', 'none']),
    )
    .option('--no-final-mean', "Keep this peer's own parameters at the end, not the mean of all peers")
    .option('--region <name>', 'Region of this peer, for the `regions` topology', label)
    .addOption(
      waitTimeoutOption(
        "How long to wait for the invitation's run (default: 20s) and for other sites (default: no limit; in a round 30m) before failing",
      ),
    )
    .addOption(healthOption())
    .addOption(failOnInterruptOption())
}

/**
 * Converts a command's options into a peer's settings. Each flag is passed on under its own name, so that none can be
 * forgotten here; only those that change name or form are listed.
 */
export function trainingInit<Options extends TrainingOptions>(
  options: Options,
  defaultDirectory: string,
): Options & Pick<LaunchInit, 'directory' | 'compute'> {
  const { directory = defaultDirectory, model } = options
  requireApart([...(options.data ?? []), ...(options.validation ?? [])], directory)
  return { ...options, directory, compute: computeInit(options), model: model && resolve(model) }
}

/**
 * Converts a command's options into the settings of a peer that joins a swarm.
 * @param webSockets the gate through which browsers connect, with --web
 */
export function peerInit(
  options: PeerOptions & { shareText?: boolean },
  defaultDirectory: string,
  webSockets?: NetworkInit['webSockets'],
): Omit<StartInit & JoinInit, 'sinks' | 'onListening'> {
  return {
    ...trainingInit(options, defaultDirectory),
    network: { ...networkInit(options), webSockets },
    quorum: options.waitFor,
    // Browsers that are given this site's text are volunteers, which come and go.
    allowMissing: options.allowMissing ?? options.shareText,
    experts: options.host,
    runKey: readSecret('MURMUR_RUN_KEY'),
  }
}
