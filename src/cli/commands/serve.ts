import { type Command, Option } from 'commander'
import { usage } from '../../core/errors.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { addAnsweringOptions, addEscalationOptions } from '../options/answering-options.ts'
import { integer, repeated } from '../options/arguments.ts'
import { healthOption } from '../options/cluster-options.ts'
import { wattsOption } from '../options/energy-options.ts'
import { fixedValidationOption, writingModelArgument } from '../options/path-options.ts'
import { corsOption, SERVE_PORT } from '../options/server-options.ts'
import { addWriterOptions } from '../options/writer-options.ts'
import type { ServeOptions } from '../sessions/serve-model.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

/**
 * The most threads that `serve` uses by default. Two make a token 1.3 times as fast. Whether more than this help its
 * small matrix products was not measured.
 */
const MOST_CORES = 4

export function addServe(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'serve',
    summary: 'Serve a model with an OpenAI-compatible API and a chat page',
    description:
      'Point an OpenAI client at the printed address followed by /v1. Other machines can connect only with --host, and need the printed API key or the one in MURMUR_API_KEY. --allow and --deny apply to peers, not to HTTP clients.',
    examples: [
      ['murmur serve runs/murmuration', "Serve a run's model on localhost"],
      ['murmur serve runs/plant --follow --validation fixed.jsonl', 'Change to each new round that is no worse'],
      ['murmur serve HuggingFaceTB/SmolLM2-135M-Instruct', 'Serve a model from the Hugging Face Hub'],
      ['murmur serve model.gguf --context 2048 --parallel 2', 'Use less memory for the KV cache'],
      [
        'murmur serve model.gguf --adapter runs/whale --adapter runs/law',
        'Serve several LoRA adapters on one base model',
      ],
      ['murmur serve large.gguf --share', 'Print an invitation with which other servers can escalate to this one'],
      [
        "murmur serve small.gguf --larger '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'",
        'Escalate hard requests to a larger remote model',
      ],
      [
        "murmur serve --larger '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'",
        'Forward every request to a remote model',
      ],
      ['MURMUR_API_KEY=<32 letters or more> murmur serve runs/murmuration --host 0.0.0.0', 'Serve other machines too'],
    ],
  })
    .addArgument(writingModelArgument('[model]'))
    .option('-p, --port <n>', 'Port to serve on; 0 picks a free one', integer(0, 65_535), SERVE_PORT)
    .option('--host <address>', 'Network address to listen on; 0.0.0.0 lets other machines connect', '127.0.0.1')
    .addOption(corsOption())
    .option('--parallel <n>', 'Requests to decode concurrently', integer(1, 64), 4)
    .option('--queue <n>', 'Requests that may wait; more are refused with status 429', integer(0, 10_000), 64)
    .option('--context <n>', "Context length in tokens; a shorter one saves memory (default: the model's)", integer(2))
    .addOption(
      new Option('--adapter <path>', 'Also serve this run or PEFT adapter, under its name; repeatable')
        .argParser(repeated)
        .conflicts('borrow'),
    )
    .addOption(
      new Option(
        '--follow',
        'Switch to the model of each round that finishes in the run directory, without downtime',
      ).conflicts(['adapter', 'borrow', 'share', 'larger']),
    )
    .addOption(fixedValidationOption())
    .option('--max-tokens <n>', 'Maximum tokens per response (default: up to the context length)', integer(1))
  addEscalationOptions(addAnsweringOptions(addWriterOptions(command, `this machine's cores, at most ${MOST_CORES}`)))
    .addOption(healthOption())
    .addOption(wattsOption())
    .action(
      run((context, options: ServeOptions, path?: string) =>
        serve(context, { ...options, alias: command.args[0] }, path),
      ),
    )
}

async function serve(context: CommandContext, options: ServeOptions, path: string | undefined): Promise<void> {
  const { serveModel } = await import('../sessions/serve-model.ts')
  const threads = options.threads ?? Math.min(MOST_CORES, await threadShare())
  if (options.validation && !options.follow) throw usage('--validation needs --follow')
  if (!options.follow || path === undefined) return await serveModel(context, path, { ...options, threads })
  await (await import('../sessions/serve-following.ts')).serveFollowing(context, path, { ...options, threads })
}
