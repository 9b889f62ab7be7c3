import { usage } from '../../core/errors.ts'
import { readService, writeService } from '../../peer/rounds/in-service.ts'
import { currentRound, type FinishedRound, finishedRound } from '../../run/checkpoint/stored-rounds.ts'
import type { TaskContext } from '../context.ts'
import { type FollowOptions, followRounds } from './follow-rounds.ts'
import { startCommand } from './user-command.ts'

/** The milliseconds that a hook may take, enough to export a large model and reload it. */
const HOOK_MS = 3_600_000

/** The milliseconds that a hook has to end after an interrupt, before it is killed. */
const STOP_MS = 5000

export interface UseOptions extends FollowOptions {
  directory: string
  follow?: boolean
}

/**
 * Runs `murmur use`: chooses the round that this site serves. With --follow, it then calls the hook for each new one.
 */
export async function useRound(
  context: TaskContext,
  options: UseOptions,
  number: number | undefined,
  onChosen: (round: FinishedRound) => void,
): Promise<void> {
  const { directory, follow, hook } = options
  if (number === undefined && !follow)
    throw usage('Expected the number of a round, which `murmur status` lists, or --follow')
  if (follow && !hook) throw usage('--follow needs --hook. For the built-in server, use `murmur serve --follow`')
  if (number !== undefined) {
    const round = await finishedRound(directory, number)
    const { failed = [] } = (await readService(directory)) ?? {}
    const considered = ((await currentRound(directory)) ?? round).model
    await writeService(directory, { serving: round.model, considered, failed })
    const failure = failed.find(({ model }) => model === round.model)
    if (failure) context.output.warn(`Round ${number} failed this site's check: ${failure.reason}`)
    if (hook && !follow) await runHook(context, hook, round)
    onChosen(round)
  }
  if (follow) await followRounds(context, directory, options, round => runHook(context, hook!, round))
}

async function runHook(
  { signal }: TaskContext,
  hook: string,
  { delivered, round, model }: FinishedRound,
): Promise<void> {
  const command = startCommand(hook, {
    MURMUR_MODEL: delivered,
    MURMUR_ROUND: String(round),
    MURMUR_MODEL_HASH: model,
  })
  using timers = new DisposableStack()
  const killAfter = (ms: number): void => void timers.use(setTimeout(() => command.stop('SIGKILL'), ms))
  const stop = (): void => {
    command.stop('SIGTERM')
    killAfter(STOP_MS)
  }
  killAfter(HOOK_MS)
  signal.addEventListener('abort', stop)
  const code = await command.ended.finally(() => signal.removeEventListener('abort', stop))
  signal.throwIfAborted()
  if (code !== 0) throw usage(`--hook ended with exit code ${code ?? 'none'} for round ${round}`)
}
