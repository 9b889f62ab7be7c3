import type { Command, Option } from 'commander'

/** A command with more options than this lists them in groups. */
const MOST_UNGROUPED = 15

/** The heading of a command's own options, which no group names. */
const OWN = 'Options'

/**
 * The flags under each heading of `--help`, in the order of the headings. `command:flag` places a flag that means
 * something else in other commands.
 */
const GROUPS: Readonly<Record<string, string>> = {
  [OWN]: 'serve:port serve:host serve:cors quantize:steps quantize:learning-rate export:batch',
  'Model and data':
    'base data validation partition model rule migrate adapter no-expert variant generate:latency serve:latency start:weights train:weights join:set evaluate:set',
  'Run settings (these override run.yaml)':
    'set epochs steps tokens time early-stopping batch learning-rate seed round',
  Sampling: 'generate:tokens generate:seed temperature top-k top-p',
  'Training with other sites':
    'wait-for wait-for-links wait-timeout linger allow-missing no-train no-final-mean quantize:invite',
  Rounds: 'start-over no-start-over min-sites trial join:stay join:run keep-rounds follow serve:validation',
  'Access and privacy':
    'public allow deny redact no-redact redact-names redact-rules secure privacy share-model share-settings accept-exposure share-expert share-metrics no-share-metrics moments',
  Compute:
    'backend threads strict precision micro-batches memory evaluate:weights generate:weights serve:weights lend:weights',
  'Peers to plan for': 'plan:peers plan:speeds plan:memory plan:bandwidth plan:latency',
  Network: 'listen announce bootstrap no-mdns no-relay region',
  'Models split across peers': 'host collect no-collect own-text expert from borrow borrow-always',
  'Serving while training': 'serve share cors',
  'Remote models': 'serve:share larger escalate escalate-share serve:redact serve:redact-names serve:redact-rules',
  'Browser peers': 'web share-text',
  Energy: 'hours mains-only cpu-share watts',
  'Kubernetes and Slurm': 'health fail-on-interrupt',
  'Output and monitoring': 'dashboard dashboard-host tensorboard json quiet help',
}

/** What `-h` lists for the commands whose options do not all fit on a screen. */
const COMMON: Readonly<Record<string, string>> = {
  demo: 'fine-tune stages experts data peers steps dashboard web directory',
  init: 'model base set force',
  start: 'base data epochs time set directory wait-for bootstrap dashboard',
  join: 'data validation stay no-train directory name backend memory dashboard',
  invite: 'expires for stay revoke address',
  train: 'base data validation epochs steps set directory memory',
  bootstrap: 'listen announce identity allow',
  bridge: 'directory name listen bootstrap wait-for dashboard',
  evaluate: 'data set show html weights backend json',
  generate: 'prompt chat tokens temperature top-k top-p seed weights',
  serve: 'port host cors parallel context adapter follow weights',
  lend: 'layers parallel context listen bootstrap',
  export: 'huggingface peft gguf onnx weights dtype force',
  quantize: 'weights output data steps force',
  shrink: 'remove weights steps output data force',
  compare: 'data answers backend threads json',
  plan: 'base data peers speeds memory bandwidth set',
}

const lists = (list: string, word: string): boolean => list.split(' ').includes(word)

/** Sorts a command's options under their headings. Some groups may be empty. */
export function groupOptions(command: Command, options: readonly Option[]): [heading: string, Option[]][] {
  if (options.length <= MOST_UNGROUPED) return [[OWN, inListOrder(options)]]
  const headings = Object.keys(GROUPS)
  const headingWith = (word: string) => headings.find(heading => lists(GROUPS[heading]!, word))
  const headingOf = (option: Option) =>
    headingWith(`${command.name()}:${option.name()}`) ?? headingWith(option.name()) ?? OWN
  return headings.map(heading => [heading, inListOrder(options.filter(option => headingOf(option) === heading))])
}

export function commonOptions(command: Command): Option[] {
  const isNested = command.parent?.parent // `bench generate` is not `generate`
  const names = isNested ? undefined : COMMON[command.name()]?.split(' ')
  return (
    names?.flatMap(name => command.options.filter(option => option.name() === name)) ?? inListOrder(command.options)
  )
}

/** Puts the options that every command has last. */
function inListOrder(options: readonly Option[]): Option[] {
  const rank = (option: Option) => Number(lists('json quiet help', option.name()))
  return options.toSorted((a, b) => rank(a) - rank(b))
}
