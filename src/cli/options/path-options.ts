import { Argument, Option } from 'commander'

/** Arguments and options that several commands share, each a place on this machine. */

/** The ways to name a pretrained model, for help texts. */
export const PRETRAINED = 'Hugging Face Hub name (owner/name[@revision][:file.gguf]), model folder or .gguf file'

/** A command receives this argument as a local path: a Hub model is downloaded before the command runs. */
export class ModelArgument extends Argument {}

/** Returns the argument that names a language model. */
export function languageModelArgument(name = '<model>'): Argument {
  return new ModelArgument(name, `Run directory, checkpoint, ${PRETRAINED}`)
}

/**
 * Returns the argument that names a model to generate with, which may also be an adapter or a family of pruned models.
 */
export function writingModelArgument(name = '<model>'): Argument {
  return new ModelArgument(
    name,
    `Run directory, checkpoint, PEFT adapter, output folder of \`murmur shrink\`, ${PRETRAINED}`,
  )
}

export function dataOption(): Option {
  return new Option(
    '--data <path...>',
    'Your data: files, folders, globs or hf://datasets/owner/name (default: what you named for this run before, or in run.yaml)',
  )
}

export function validationOption(): Option {
  return new Option('--validation <path...>', 'Validation data of your own (default: a share of the data is held out)')
}

export function fixedValidationOption(): Option {
  return new Option(
    '--validation <path...>',
    "With --follow: serve a new model only if it is not clearly worse on these files (default: this site's --validation)",
  )
}

export function modelOption(): Option {
  return new Option('--model <file>', "Custom model's file on this machine (default: what your run.yaml names)")
}

/** Returns --expert, which chooses among the experts of a checkpoint. */
export function expertOption(): Option {
  return new Option(
    '--expert <name>',
    'Expert to use, such as expert-2 (default: the one that the prompt is routed to)',
  )
}

export function noExpertOption(): Option {
  return new Option('--no-expert', "Use the shared adapter without this site's pinned expert")
}

export function shareExpertOption(): Option {
  return new Option('--share-expert', "Let other peers get a site's pinned expert, or its answers")
}

export function fromOption(): Option {
  return new Option(
    '--from <source...>',
    'Run directories or an invitation from which to get the experts, stages or slices that the checkpoint lacks',
  )
}
