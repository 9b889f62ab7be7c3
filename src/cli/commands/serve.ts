import { type Command, Option } from 'commander'
import { threadShare } from '../../core/machine-share.ts'
import { addAnsweringOptions } from '../answering-options.ts'
import { integer, repeated } from '../arguments.ts'
import { healthOption } from '../cluster-options.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { corsOption } from '../cors-option.ts'
import { wattsOption } from '../energy-options.ts'
import { addEscalationOptions } from '../escalation-options.ts'
import { writingModelArgument } from '../path-options.ts'
import type { ServeOptions } from '../serve/serve-model.ts'
import { SERVE_PORT } from '../serve/serve-port.ts'
import { addWriterOptions } from '../writer-options.ts'

/** Two threads make a token 1.3 times as fast. How many more help its small products was not measured. */
const MOST_CORES = 4

export function addServe(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'serve',
    summary: "Answer with a model through OpenAI's API, and on a page to chat",
    description:
      "Clients of OpenAI's API need only another address: the printed one and /v1. Other machines can reach it only with --host; they need the printed key, or the one in MURMUR_API_KEY. --allow and --deny choose among other peers, not among these clients.",
    examples: [
      ['murmur serve runs/murmuration', 'Serve what was trained, on this machine alone'],
      ['murmur serve HuggingFaceTB/SmolLM2-135M-Instruct', 'Serve a model from the Hugging Face Hub'],
      ['murmur serve model.gguf --context 2048 --parallel 2', 'Take less memory for long or many conversations'],
      ['murmur serve model.gguf --adapter runs/whale --adapter runs/law', 'Answer with several adapters of one model'],
      ['murmur serve large.gguf --share', 'Let other peers ask this model too; prints an invitation'],
      ["murmur serve small.gguf --larger '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Ask larger models there'],
      ["murmur serve --larger '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'The same without a model here'],
      ['MURMUR_API_KEY=<32 letters or more> murmur serve runs/murmuration --host 0.0.0.0', 'Serve other machines too'],
    ],
  })
    .addArgument(writingModelArgument('[model]'))
    .option('-p, --port <n>', 'Port to serve on; 0 picks a free one', integer(0, 65_535), SERVE_PORT)
    .option('--host <address>', 'Address to serve on', '127.0.0.1')
    .addOption(corsOption())
    .option('--parallel <n>', 'Questions to answer at the same time', integer(1, 64), 4)
    .option('--queue <n>', 'Questions that may wait; more are refused with status 429', integer(0, 10_000), 64)
    .option(
      '--context <n>',
      "Longest conversation, in tokens; less takes less memory (default: the model's)",
      integer(2),
    )
    .addOption(
      new Option(
        '--adapter <place>',
        'Answer with this adapter of the model too, under the name of its run; repeatable',
      )
        .argParser(repeated)
        .conflicts('borrow'),
    )
    .option('--max-tokens <n>', 'Longest answer (default: what the context has room for)', integer(1))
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
  const { serveModel } = await import('../serve/serve-model.ts')
  const threads = options.threads ?? Math.min(MOST_CORES, await threadShare())
  await serveModel(context, path, { ...options, threads })
}
