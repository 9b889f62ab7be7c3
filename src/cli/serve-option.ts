import type { Command } from 'commander'
import { MurmurError } from '../core/errors.ts'
import type { TrainedModelInit } from '../peer/language-model/trained-language-model.ts'
import { type Address, address } from './arguments.ts'
import type { CommandContext } from './command.ts'
import { corsOption } from './cors-option.ts'
import { SERVE_PORT } from './serve/serve-port.ts'
import type { SharingPeer } from './serve/serve-trained.ts'

/** The option of commands whose peer can answer questions while it trains. */
export interface ServeOption {
  /** True for the default port of this machine. */
  serve?: Address | true
  share?: true
  cors?: string[]
}

export function addServeOption(command: Command): Command {
  return command
    .option(
      '--serve [address]',
      `Answer through OpenAI's API with the newest parameters, on port ${SERVE_PORT} or another free one; or a port, or host:port`,
      address,
    )
    .option('--share', 'Let other peers that have the invitation to the run ask the model too; needs --serve')
    .addOption(corsOption())
}

/** Serves the model that this command's peer trains until `resources` are disposed of, and prints its address. @returns that; undefined without --serve */
export async function serveTrained(
  context: CommandContext,
  { serve, share, cors }: ServeOption,
  trained: TrainedModelInit & SharingPeer,
  resources: AsyncDisposableStack,
): Promise<string | undefined> {
  if (serve === undefined) {
    if (!share && !cors) return undefined
    throw new MurmurError({ code: 'USAGE', message: `Expected \`--serve\` beside \`${share ? '--share' : '--cors'}\`` })
  }
  const { openTrained } = await import('./serve/serve-trained.ts')
  return await openTrained(context, { ...(serve !== true && serve), share, cors }, trained, resources)
}
