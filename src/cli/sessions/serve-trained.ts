import { warn } from '../../core/events/telemetry.ts'
import { shareTrained } from '../../peer/answering/share-model.ts'
import type { TrainingStart } from '../../peer/starting/setup/run-role.ts'
import { promptWarning } from '../../run/adapters/trained-chat.ts'
import { EXPERT_WITHHELD, withholdsExpert } from '../../run/checkpoint/model-audience.ts'
import { followTraining, type TrainedModelInit, trainedLanguageModel } from '../../run/model/trained-language-model.ts'
import { runId } from '../../run/specification/run-id.ts'
import { byName, servedModel } from '../../serve/served-model.ts'
import type { Address } from '../options/arguments.ts'
import { SERVE_PORT } from '../options/server-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { openService } from './open-service.ts'

/**
 * The number of requests that are answered at the same time. It is small, because the processor is busy with training.
 */
const PLACES = 2

/** What a training peer needs to answer other peers' requests. */
export type SharingPeer = Pick<TrainingStart, 'transport' | 'telemetry'>

/**
 * Serves the current model of a peer while it trains, for `--serve`.
 * @returns the server's URL
 * @throws MurmurError `USAGE`, `PORT_IN_USE` for an address of another machine; see `generatorOf`
 */
export async function openTrained(
  context: CommandContext,
  {
    host = '127.0.0.1',
    port,
    share,
    shareExpert,
    cors,
  }: Address & { share?: true | undefined; shareExpert?: boolean | undefined; cors?: string[] | undefined },
  trained: TrainedModelInit & SharingPeer,
  resources: AsyncDisposableStack,
): Promise<string> {
  const { output, signal } = context
  const { systemMessage, promptTraits, expert } = trained.trainer
  const isWithheld = expert && withholdsExpert({ audience: share ? 'others' : 'home', shareExpert })
  if (isWithheld) output.warn(EXPERT_WITHHELD)
  const model = await trainedLanguageModel(trained, { systemMessage, promptTraits, ...(!isWithheld && { expert }) })
  const differs = promptWarning('The served model', model.chat)
  if (differs) warn(trained.telemetry, differs.reason, differs.message)
  const generator = await followTraining(model, { sequences: PLACES, signal })
  resources.defer(() => generator.close())
  const init = { host, port: port ?? SERVE_PORT, anyPort: true, cors, places: PLACES }
  const served = servedModel(model, generator)
  const { guests, ...service } = await openService(context, byName(served), init, resources)
  if (share) {
    const { transport, telemetry, specification } = trained
    await shareTrained({ transport, telemetry, clock: context.clock, places: guests }, served, runId(specification))
  }
  output.event({ type: 'serving', ...service })
  const taken = port !== undefined && port !== 0 && service.port !== port ? ` (port ${port} is taken)` : ''
  output.line(`Serving at ${service.url}${taken}`)
  if (service.remoteUrl) output.line(`From other machines: ${service.remoteUrl}`)
  return service.url
}
