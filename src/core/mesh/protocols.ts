import type * as z from 'zod'
import type { TransferEvent } from '../events/telemetry.ts'
import type { CategoryName } from './disclosure-categories.ts'

// Each protocol and gossip topic is declared once, beside its messages. Transports carry only ids, by which the secure boundary, the
// audit and the debug log find the declaration. A user's own averager may use ids that have none.

export type Role = 'initiator' | 'responder'

type Schemas = Readonly<Record<string, z.ZodType>>

/** How the audit log learns who received a model: from the averager's exchange events, or from each stream as a transfer. */
type Audit = 'exchanges' | { sender: Role; content: TransferEvent['content'] }

type Traits<S extends Schemas> = {
  /** The JSON messages. `ask` and `answer` in network/request.ts need a `question` and an `answer`. */
  schemas: S
  /** Whether a run with secure aggregation may use it. There, a site's parameters and optimizer are made of sums alone. */
  inSecureRun: 'allowed' | 'refused'
} & Disclosed

/**
 * What a protocol discloses: the category of the bytes that follow its messages, or else of the messages' subject.
 * Whatever carries the model must be audited.
 */
type Disclosed = { discloses: 'model'; audit: Audit } | { discloses: Exclude<CategoryName, 'model'>; audit?: Audit }

type Deadline = number | 'adaptive'

type ProtocolInit<S extends Schemas, D extends Deadline> = Traits<S> & {
  id: `/murmuration/${string}`
  /**
   * The longest wait for an answer, or in a long stream for the next sign of progress. With `adaptive`, the caller
   * derives it from link, model or settings.
   */
  deadlineMs: D
  /** Whether a peer contributes nothing to a swarm that speaks another version. */
  isEssential?: true
}

export type Protocol<S extends Schemas = Schemas, D extends Deadline = Deadline> = ProtocolInit<S, D> & { name: string }

type TopicInit = Traits<Schemas> & {
  name: string
  /** The segment that follows the run id in the topic's id. @default the name */
  segment?: string
}

export type Topic = TopicInit & { idIn(run: string): string }

const protocols = new Map<string, Protocol>()
const protocolsByName = new Map<string | undefined, Protocol>()
const topics = new Map<string, Topic>()

const nameIn = (id: string): string | undefined => /^\/murmuration\/([^/]+)/.exec(id)?.[1]

/** Registers a stream protocol. Call it once for each id, when its module loads. */
export function declareProtocol<S extends Schemas, D extends Deadline>(init: ProtocolInit<S, D>): Protocol<S, D> {
  if (protocols.has(init.id)) throw new Error(`${init.id} is declared twice`)
  const protocol = { ...init, name: nameIn(init.id)! }
  protocols.set(protocol.id, protocol)
  protocolsByName.set(protocol.name, protocol)
  return protocol
}

/** Registers a gossip topic. Call it once for each topic, when its module loads. */
export function declareTopic(init: TopicInit): Topic {
  const { segment = init.name } = init
  if (topics.has(segment)) throw new Error(`The topic ${init.name} is declared twice`)
  const topic = { ...init, idIn: (run: string) => `murmuration/${run}/${segment}` }
  topics.set(segment, topic)
  return topic
}

/**
 * Finds a protocol's declaration. An id that is derived from a declared one, as for an averaging round's roll call or a
 * group's final mean, is found by its name.
 */
export const findProtocol = (id: string): Protocol | undefined => protocols.get(id) ?? protocolsByName.get(nameIn(id))

export function findTopic(id: string): Topic | undefined {
  const [prefix, _run, ...segments] = id.split('/')
  return prefix === 'murmuration' ? segments.map(each => topics.get(each)).find(Boolean) : undefined
}

/** The declarations of the modules that are loaded. */
export const declarations = (): { protocols: Protocol[]; topics: Topic[] } => ({
  protocols: [...protocols.values()],
  topics: [...topics.values()],
})
