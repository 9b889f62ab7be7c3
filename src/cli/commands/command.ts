import type { Command, Option } from 'commander'
import { isWheel, requireEngine } from '../../core/distribution.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { fetchData } from '../../tasks/data/fetch-data.ts'
import { modelPath } from '../../tasks/models/fetch-models.ts'
import { openProbes } from '../options/cluster-options.ts'
import { type Example, setExamples } from '../options/format-help.ts'
import { ModelArgument } from '../options/path-options.ts'
import { ROUND_VARIABLE } from '../options/round-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import type { Interrupt } from '../terminal/interrupt.ts'
import type { Output } from '../terminal/output.ts'

/** A command's body, called with parsed options and arguments. Throws failures as `MurmurError`. */
type Run<Options, Arguments extends unknown[]> = (
  context: CommandContext,
  options: Options,
  ...args: Arguments
) => Promise<void>

/** Returns a command's body that is loaded only when the command runs, so that `murmur` starts quickly. */
export const lazily =
  <Options, Arguments extends unknown[]>(load: () => Promise<Run<Options, Arguments>>): Run<Options, Arguments> =>
  async (...received) =>
    await (await load())(...received)

/** Wraps a command's body into the function that commander calls. */
export type Runner = <Options, Arguments extends unknown[]>(
  run: Run<Options, Arguments>,
) => (...received: unknown[]) => Promise<void>

export interface RunnerComponents {
  output: Output
  /** Starts listening to signals. Called when a command begins to run. */
  interrupt(): Interrupt
  clock?: Clock
}

/**
 * The commands that need the built-in engine. Without it they are refused before they download a model or start peers.
 */
const ENGINE_COMMANDS = ['chaos', 'demo', 'shrink']

/** Fails before a command begins if it needs the built-in engine or Python, and that is missing. */
async function requireBackend(command: Command, signal: AbortSignal): Promise<void> {
  const { backend, base, set, web } = command.opts()
  const name = command.name()
  if (ENGINE_COMMANDS.includes(name)) requireEngine(`\`${name}\``)
  if (web) requireEngine('--web')
  if (!['evaluate', 'generate', 'join', 'lend', 'serve', 'start', 'train'].includes(name)) return
  if (['start', 'train'].includes(name) && !base && !set?.length && command.args.length === 0)
    requireEngine('Training without --base')
  if (backend !== 'pytorch' && !isWheel) return
  const { PythonWorker } = await import('../../compute/pytorch/python-worker.ts')
  await (await PythonWorker.start(signal)).close()
}

/** Starts the trainer's thread and its Python at once if PyTorch is likely to compute a command's steps. */
async function startTrainerEarly(command: Command, signal: AbortSignal): Promise<AsyncDisposable | undefined> {
  const { backend, base, stay, train } = command.opts()
  const trains = train !== false && !(stay && !process.env[ROUND_VARIABLE])
  if (!['join', 'start', 'train'].includes(command.name()) || !trains) return undefined
  const { mayHaveGpu } = await import('../../compute/pytorch/choose-pytorch.ts')
  if (backend !== 'pytorch' && !isWheel && !(backend === 'auto' && base && mayHaveGpu())) return undefined
  return (await import('../../compute/trainer/trainer-thread.ts')).startEarlyThread(signal)
}

/** Returns the options that the user has set, on the command line or in the environment. */
export function givenOptions(command: Command): Option[] {
  return command.options.filter(option => {
    const key = option.attributeName()
    const isSet = ['cli', 'env'].includes(command.getOptionValueSource(key) ?? '')
    return isSet && option.negate === (command.getOptionValue(key) === false)
  })
}

/**
 * Returns the wrapper of all commands. Before a command's body runs, it listens for signals, checks the backend, serves
 * --health, and downloads a model argument that names one on the Hub.
 */
export function runner({ output, interrupt: listen, clock = systemClock }: RunnerComponents): Runner {
  return run =>
    async (...received) => {
      const command = received.at(-1) as Command
      const interrupt = listen()
      try {
        // A command without a network has a log too, such as of the faster ways that PyTorch has rehearsed in vain.
        if (process.env.DEBUG) (await import('../../network/libp2p/open-log.ts')).openLog()
        await requireBackend(command, interrupt.signal)
        await using resources = new AsyncDisposableStack()
        resources.use(await startTrainerEarly(command, interrupt.signal))
        const context: CommandContext = {
          output,
          interrupt,
          signal: interrupt.signal,
          clock,
          given: givenOptions(command),
        }
        const { health, stay } = command.opts()
        // `join --stay` starts a process with the same arguments for each round. Only the parent serves the probes.
        if (health && !(stay && process.env[ROUND_VARIABLE]))
          context.probes = await openProbes(context, health, resources)
        const args = [...command.processedArgs]
        const model = command.registeredArguments.findIndex(argument => argument instanceof ModelArgument)
        if (args[model] !== undefined) args[model] = await modelPath(context, args[model])
        // commander types neither options nor arguments; each command declares both next to where it defines them.
        await run(context, command.opts() as never, ...(args as never))
      } finally {
        interrupt.stop()
      }
    }
}

export interface CommandHelp {
  name: string
  /** One line in the imperative, shown in the list of commands and at the top of the command's own help. */
  summary: string
  /** A paragraph that only `--help` shows. */
  description?: string
  /** Command lines to copy, each with what it does. */
  examples: readonly Example[]
}

/** Adds a command with what all commands share: help with examples, `--json` and `--quiet`. */
export function addCommand(parent: Command, { name, summary, description, examples }: CommandHelp): Command {
  return setExamples(parent.command(name), examples)
    .summary(summary)
    .description(description ?? '')
    .option('--json', 'Print results as JSON, one object per line')
    .option('--quiet', 'Print only results and errors')
}

/** Wraps a runner so that every command gets `--data` and `--validation` as local paths. */
export function withLocalData(runner: Runner): Runner {
  return run =>
    runner(async (...[context, options, ...args]: Parameters<typeof run>) => {
      const named = options as { data?: string[]; validation?: string[] }
      named.data &&= await fetchData(context, named.data)
      named.validation &&= await fetchData(context, named.validation)
      await run(context, options, ...args)
    })
}
