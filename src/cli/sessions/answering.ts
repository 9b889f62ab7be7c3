import { tokenSet } from '../../compute/data/tokenizers/tokenizer.ts'
import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { commandName } from '../../core/command-name.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { GuestPlaces } from '../../peer/answering/guest-places.ts'
import { fetchLanguage } from '../../peer/answering/language.ts'
import { type NearbyModel, NearbyModels } from '../../peer/answering/nearby-models.ts'
import { hasTokens, type Offer } from '../../peer/answering/offer.ts'
import { RemoteGenerator } from '../../peer/answering/remote-generator.ts'
import { RemoteModels, type RemoteModelsInit } from '../../peer/answering/remote-models.ts'
import { shareModel } from '../../peer/answering/share-model.ts'
import type { AnsweringPeer } from '../../peer/answering-peer.ts'
import type { ServedModel } from '../../serve/served-model.ts'
import { formatCount, formatDuration, shortPeer } from '../../tasks/format.ts'
import { noteReach } from '../results/reach-note.ts'
import type { CommandContext } from '../terminal/context.ts'

/** The milliseconds that a server without a model of its own looks for a remote one. */
const SEARCH_MS = 20_000

/**
 * Connects a server with the peers that answer each other's inference requests: it finds their models, and shares its
 * own. The server has one peer in each mesh that it was invited to.
 */
export class Answering {
  readonly #context: CommandContext
  readonly #peers: readonly AnsweringPeer[]
  readonly #nearby: readonly NearbyModels[]
  readonly #first = Promise.withResolvers<NearbyModel>()
  /** The tokens and size of the local model, if there is one. */
  #own: RemoteModelsInit | undefined

  constructor(context: CommandContext, peers: readonly AnsweringPeer[], resources: AsyncDisposableStack) {
    const { clock } = context
    this.#context = context
    this.#peers = peers
    this.#nearby = peers.map(peer => new NearbyModels({ ...peer, clock, onFound: model => this.#onFound(model) }))
    for (const each of this.#nearby) resources.defer(() => each.stop())
  }

  /** The telemetry for events of the whole process, which only one of its peers may record. */
  get telemetry(): Telemetry | undefined {
    return this.#peers[0]?.telemetry
  }

  /**
   * Starts looking for remote models that have the local model's tokens and more parameters, to escalate requests to.
   */
  larger({ tokenizer, parameters }: Pick<ServedModel, 'tokenizer' | 'parameters'>): LargerModels {
    this.#own = { tokens: tokenSet(tokenizer), parameters }
    return this.#ask(this.#own)
  }

  /**
   * Returns a remote model for a server that has none: that of the first peer found. All other models with the same
   * tokens may answer for it too.
   */
  async nearest(): Promise<ServedModel> {
    const { clock, signal } = this.#context
    for (const each of this.#nearby) each.start()
    const first = () => this.#first.promise
    const found = withDeadline(clock, SEARCH_MS, 'looking for a model', signal, first).catch(error => {
      throw isErrorCode(error, 'TIMED_OUT') ? nothingNearby() : error
    })
    const { peer, offer, asker } = await found
    const language = await fetchLanguage({ ...asker, clock }, peer, signal)
    const generator = new RemoteGenerator(this.#ask({ tokens: offer.tokens, parameters: 0 }))
    return { ...language, name: offer.model, parameters: offer.parameters, generator }
  }

  /** Lets others use a model, and shows an invitation. */
  async share(model: ServedModel, places: GuestPlaces): Promise<void> {
    const { output, clock } = this.#context
    for (const peer of this.#peers) {
      await shareModel({ ...peer, clock, places }, model)
      const { transport, name, directory, invitations } = peer
      output.event({ type: 'sharing', peer: transport.id, name, directory, invitations })
    }
    const [invitation] = this.#peers.flatMap(({ invitations }) => invitations)
    if (invitation) {
      output.line(`To use this model from another machine:\n  ${commandName()} serve [model] --larger '${invitation}'`)
      noteReach(output, invitation)
    }
  }

  #ask(own: RemoteModelsInit): LargerModels {
    for (const each of this.#nearby) each.start()
    const all = () => this.#nearby.flatMap(each => each.all())
    return new RemoteModels({ clock: this.#context.clock, nearby: { all } }, own)
  }

  #onFound(model: NearbyModel): void {
    this.#first.resolve(model)
    const { output } = this.#context
    const { peer, offer, roundTripMs } = model
    output.event({ type: 'nearby', peer, ...offer, roundTripMs })
    const size = `${formatCount(offer.parameters)} parameters, context ${offer.context}`
    const where = `${shortPeer(peer)}, ${formatDuration(roundTripMs)} away`
    output.line(`Found ${offer.model} (${size}) at ${where}${this.#own ? whyNot(offer, this.#own) : ''}`)
  }
}

/** Says why a remote model does not help the local one. The text is empty if it does. */
function whyNot(offer: Offer, { tokens, parameters }: RemoteModelsInit): string {
  if (!hasTokens(offer, tokens)) return '. It has a different tokenizer, so it is not used'
  return offer.parameters > parameters ? '' : '. It is no larger than the local model, so it is not used'
}

function nothingNearby(): MurmurError {
  const message = `Found no peer that offers a model in ${SEARCH_MS / 1000} seconds: check that \`serve <model> --share\` is running on the other machine`
  return new MurmurError({ code: 'PEER_UNREACHABLE', message })
}
