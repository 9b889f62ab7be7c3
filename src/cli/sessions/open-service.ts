import { randomBytes } from 'node:crypto'
import { silentTelemetry, type Telemetry } from '../../core/events/telemetry.ts'
import { random } from '../../core/math/random.ts'
import type { GuestPlaces } from '../../peer/answering/guest-places.ts'
import type { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import { ModelServer, type ModelServerInit } from '../../serve/model-server.ts'
import type { ServedModels } from '../../serve/served-model.ts'
import { costText, formatCount } from '../../tasks/format.ts'
import type { CommandContext } from '../terminal/context.ts'
import { ownToken, remoteUrl } from './access.ts'

/** Measures a server's cost from now on, and prints a summary when disposed of. */
export function reportCost(
  { output }: CommandContext,
  meter: CostMeter,
  telemetry: Telemetry = silentTelemetry,
): Disposable {
  meter.start(telemetry)
  return {
    [Symbol.dispose]() {
      meter.stop()
      const cost = costOf(meter.totals)
      if (!cost?.tokens) return
      output.event({ type: 'summary', cost }, `Generated ${formatCount(cost.tokens)} tokens; ${costText(cost)}`)
    },
  }
}

interface OpenService {
  url: string
  port: number
  /** The URL for other machines, if the server listens on all interfaces. */
  remoteUrl?: string
  /** The name of the first model. */
  model: string
  /** The places in the server's queue that other peers' requests may take. */
  guests: GuestPlaces
}

/**
 * Serves models over the OpenAI-compatible API, until `resources` are disposed of or the user stops the command.
 * @throws MurmurError `PORT_IN_USE`, `USAGE` for an invalid key
 */
export async function openService(
  { clock, signal, probes }: Pick<CommandContext, 'clock' | 'signal' | 'probes'>,
  models: ServedModels,
  init: Omit<ModelServerInit, 'token'> & { host: string; cost?: CostMeter },
  resources: AsyncDisposableStack,
): Promise<OpenService> {
  const components = { clock, models, cost: init.cost, random: random(randomBytes(16).toString('hex')) }
  const server = new ModelServer(components, { ...init, token: ownToken('MURMUR_API_KEY') })
  resources.defer(() => server.stop())
  signal.addEventListener('abort', () => void server.stop(), { once: true }) // a peer that trains has more to finish
  const { probed, ...served } = await server.start()
  probes?.add(probed)
  return { ...served, remoteUrl: await remoteUrl(init.host, served.url), model: models.keys().next().value! }
}
