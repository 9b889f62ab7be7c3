import { messageOf } from '../errors.ts'
import type { Account } from './account.ts'
import type { SiteDelivery } from './delivery.ts'
import type { Incident, MissingReason, RunReport, ShardResult } from './run-report.ts'
import type { Wait } from './wait.ts'
import type { WarningReason } from './warnings.ts'

/**
 * The typed events that a peer records. It writes them to events.jsonl; the progress view, the demo's summary and the dashboard
 * read the same stream.
 */
export type TelemetryEvent =
  | StepEvent
  | ExchangeEvent
  | CopyEvent
  | ShardCopyEvent
  | FeedbackEvent
  | CallsEvent
  | PipelineEvent
  | AnswerEvent
  | MembershipEvent
  | PeerEvent
  | StatusEvent
  | StateEvent
  | CheckpointEvent
  | EvaluationEvent
  | FinalMeanEvent
  | ProgressEvent
  | ResultEvent
  | ReportEvent
  | WarningEvent
  | TrainerEvent
  | MemoryEvent
  | CostEvent
  | TransferEvent
  | WaitingEvent
  | OrderEvent
  | IncidentEvent
  | ConcernsEvent
  | DeliveryEvent
  | AccountEvent

/** This site's account. It is recorded about every ten seconds, and at the end. */
export interface AccountEvent {
  type: 'account'
  account: Account
}

/** Another member has received a model, or a part of one, from this peer. */
export interface TransferEvent {
  type: 'transfer'
  partner: string
  /** The address from which the partner connected. An observer's id says nothing, since it is new each time. */
  address: string
  /** The name of the protocol that carried the transfer. */
  protocol: string
  /** What was sent. `base` stands for a piece of the run's base model or teacher. */
  content: 'parameters' | 'samples' | 'expert' | 'optimizer' | 'base'
  bytes: number
}

/**
 * A site's delivery under `sparse`. It is recorded about every ten seconds and at the end, for this site and for those
 * that report to it.
 */
export interface DeliveryEvent {
  type: 'delivery'
  peer: string
  delivery: SiteDelivery
}

/**
 * The event that a site records under `staleness: auto` when it has first measured its passes, and whenever its choice
 * changes.
 */
export interface PipelineEvent {
  type: 'pipeline'
  staleness: 0 | 1
  /** The share of its time that a pass spends on links, through all stages and back, and its fewest milliseconds on them. */
  linkShare: number
  roundTripMs: number
}

interface WaitingEvent {
  type: 'waiting'
  /** What the site waits for; absent when the wait is over. */
  wait?: Wait | undefined
}

/** This site stops training, because the organizer has ended the run or its own user has withdrawn it. */
interface OrderEvent {
  type: 'order'
  order: 'end' | 'leave'
}

interface IncidentEvent extends Incident {
  type: 'incident'
  /** Milliseconds since the incident began. A partition can be told from a crash only once it has healed. */
  agoMs?: number | undefined
}

/** What is wrong with the common model, at any site. It stands until the next such event. */
export interface ConcernsEvent {
  type: 'concerns'
  concerns: readonly { reason: string; message: string }[]
}

export interface StepEvent {
  type: 'step'
  /** Local steps finished. */
  step: number
  /** Mean loss of the batch, nats per token. */
  loss: number
  /** Tokens trained on so far, by this peer. */
  tokens: number
  /** Tokens trained on by all peers, as far as this one knows. Set only in a run whose length is in tokens. */
  swarmTokens?: number
  /** Learning rate of this step. */
  learningRate: number
  /** Euclidean norm of the gradient before clipping. */
  gradientNorm: number
  /** Milliseconds this step took, its batch and its optimizer update included, and without waiting for other peers. */
  stepMs: number
  /** Milliseconds since the previous step ended: steps, snapshots, deltas and waiting. */
  wallMs: number
  /** The time within `wallMs` that was spent waiting; absent if there was none. */
  waited?: Waited | undefined
  /** Epsilon that the peer has spent on its data, and its budget; absent where it does not protect it. */
  privacy?: { spent: number; of: number } | undefined
}

/** Milliseconds for which training stood still. */
export interface Waited {
  /** The wait for a site that is slower, or away. */
  sitesMs: number
  /** The wait for parameters to travel, here or at the site that holds this one up. */
  networkMs: number
}

/** The route of an event between two peers. */
interface Routed {
  /** How the peers were connected when the event ended; absent if unknown. */
  path?: 'direct' | 'relayed' | undefined
}

export interface ExchangeEvent extends Routed {
  type: 'exchange'
  role: 'initiator' | 'responder'
  /** The exchange's id, which is the same on both sides. */
  id: string
  /**
   * The partner's peer id, or `ALL_PEERS` for values published to all peers. Only the receivers of those know staleness
   * and distance.
   */
  partner: string
  shard: string
  outcome: ExchangeOutcome
  /** Local steps this peer made between its own snapshot and the delta's application to it. */
  staleness: number
  /** Weight both sides gave the delta, in [0, 1]. */
  weight: number
  /** Root mean square of (partner's - own) parameters over the shard. */
  distance: number
  /**
   * The share of the shard that a successful exchange has averaged. Under `fragments` it is divided among the neighbours,
   * which are averaged with together. Set only under `pairwise`, `sparta`, `easgd` and `fragments`.
   */
  covered?: number | undefined
  /** This site's outer learning rate, as a mean over the parameters that it has changed. Set only under `sparse`. */
  outerRate?: number | undefined
  /** Bytes of this exchange sent by this peer, headers included. */
  bytesSent: number
  bytesReceived: number
  /** Milliseconds from start to end. */
  ms: number
}

/** A peer asked for new values of an expert that it holds, but does not train. */
export interface CopyEvent {
  type: 'copy'
  shard: string
  /** The peer that was asked. */
  partner: string
  outcome: ExchangeOutcome
  /** The local steps for which the previous copy had been in use. */
  age: number
  /** Milliseconds from start to end. */
  ms: number
}

/** A peer sent the gradients of its copy of an expert to a peer that trains it. */
interface FeedbackEvent extends Omit<CopyEvent, 'type' | 'age'> {
  type: 'feedback'
}

/** Micro-batches that a peer with one stage of a model sent to a peer with the next one, in about a second. Both record them. */
export interface CallsEvent extends Routed {
  type: 'calls'
  role: 'initiator' | 'responder'
  partner: string
  /** The stage that was called. After the last one, the way leads back to the first. */
  shard: string
  /** The milliseconds that each successful call took, including all later stages. */
  ms: readonly number[]
  failed: number
  bytesSent: number
  bytesReceived: number
  /** The hosts of later stages that a site has not named before in this session. Its activations reach them too. */
  laterHosts?: readonly string[] | undefined
}

/** A peer let the model of another one continue or review a text. Both record it. */
export interface AnswerEvent extends Routed {
  type: 'answer'
  role: 'initiator' | 'responder'
  partner: string
  /** The model's name at the peer that answered. */
  model: string
  outcome: ExchangeOutcome
  /** The number of tokens in the request. `answered` counts those that came back. */
  asked: number
  answered: number
  /** Milliseconds from start to end. */
  ms: number
}

/** The partner of a peer that publishes to all peers. */
export const ALL_PEERS = '*'

/** The shard of a synchronous averaging round, which covers the whole model. */
export const ALL_SHARDS = 'all'

export type ExchangeOutcome = 'ok' | ExchangeFailure

/** Why an exchange changed nothing. Counted, never thrown at the user. */
export type ExchangeFailure =
  | 'no-partner' // no other peer hosts the shard, or can afford an exchange now
  | 'busy' // the partner's queue is full
  | 'unreachable' // no stream could be opened
  | 'timed-out' // the deadline passed
  | 'broken' // the stream ended in the middle
  | 'invalid' // a message failed its schema or size check
  | 'not-finite' // NaN or infinity in the values
  | 'too-stale' // the staleness policy refused it
  | 'too-far' // the partner's values are much further away than those of others, and no better
  | 'mismatch' // another run, shard or layout
  | 'cancelled' // this peer is stopping

export interface MembershipEvent {
  type: 'membership'
  change: 'joined' | 'left' | 'lost'
  peer: string
  /** Live peers after the change, this one included. */
  live: number
}

/** What others call the peer that records. The first event of each session. */
interface PeerEvent {
  type: 'peer'
  name: string
}

/** What another peer published about itself, recorded now and then. Untrusted input. */
export interface StatusEvent {
  type: 'status'
  peer: string
  name?: string | undefined
  /**
   * The peer's state. A peer that is `serving` trains nothing: it answers requests, or keeps the model for absent
   * sites.
   */
  state: 'joining' | 'training' | 'paused' | 'lingering' | 'serving' | 'leaving'
  /** Local steps finished. */
  step: number
  tokens: number
  /** Recent training loss, nats per token; null before the first step. */
  loss: number | null
  /** The median staleness of the peer's recent exchanges, in local steps. */
  staleness: number
  tokensPerSecond: number
  /** The peer's account; absent before its first step. */
  account?: Account | undefined
  backend: string
  /** Names of the shards that it hosts, if an expert, stage or slice is among them and the list is short. */
  shards?: readonly string[]
}

/**
 * Says which member keeps the copy of a stage, slice or sequence-routed expert that has one host or none. It is
 * recorded when that changes.
 */
export interface ShardCopyEvent {
  type: 'shard-copy'
  shard: string
  /** The member with the copy; null if none has a recent one. */
  holder: string | null
}

export interface StateEvent {
  type: 'state'
  state:
    | 'starting'
    | 'connecting'
    | 'fetching'
    | 'training'
    | 'paused'
    | 'lingering'
    | 'serving'
    | 'stopping'
    | 'stopped'
  detail?: string
  /** Progress of the task in `detail`, in [0, 1], if known. */
  fraction?: number
  /** Local steps and tokens of the checkpoint from which the peer continues. */
  resumed?: { step: number; tokens: number }
  /** Names of the shards that the peer hosts from now on, where they have changed. */
  shards?: readonly string[]
  /**
   * The step of the model in best/, given on stopping if that is clearly better than the final one, or is still the
   * starting model (`isStart`). `isUsed` says whether commands take it by default.
   */
  best?: { step: number; isUsed: boolean; isStart?: true | undefined }
}

export interface CheckpointEvent {
  type: 'checkpoint'
  step: number
  path: string
  bytes: number
  /** The SHA-256 of the whole checkpoint, as its metadata has it. */
  sha256?: string | undefined
  ms: number
}

export interface EvaluationEvent {
  type: 'evaluation'
  step: number
  /** Mean validation loss, nats per token. */
  loss: number
  /** The model's metrics by name, means too. */
  metrics: Readonly<Record<string, number>>
  tokens: number
}

/** At the end of a run, the peers that have finished set their parameters to their mean. */
export interface FinalMeanEvent {
  type: 'final-mean'
  /** The number of peers in the mean, this one included. */
  peers: number
  /** Root mean square of this peer's parameters minus the mean. */
  distance: number
  /** Validation loss of this peer's own parameters and of the mean, nats per token; null if it was not measured. */
  before: number | null
  after: number | null
}

export interface NamedSite {
  peer: string
  name: string
}

/** How far a run has come whose sites train together, or which has a deadline. Recorded every few seconds. */
export interface ProgressEvent {
  type: 'progress'
  /** The share of the run that is over at this site, in [0, 1]. */
  done: number
  /** The number of steps that this site will make in all; absent with a deadline. */
  steps?: number | undefined
  millisecondsLeft?: number | undefined
  /** The site that this one waits for, because it is away or computes slowly. */
  slowest?: (NamedSite & { done: number; isAway: boolean }) | undefined
  /** Whether waiting for slower sites takes most of the time. */
  mostlyWaits: boolean
  /** Sites that the run goes on without. */
  without: readonly NamedSite[]
}

/** A site whose data the model has forgotten, or never learned. */
export interface MissingSite extends NamedSite {
  reason: MissingReason
}

/** The model that a site ends with. */
export interface RunResult {
  /**
   * The SHA-256 of the model's parameters, as little-endian float32. Where peers hold different parts, it is the hash
   * of the lines `<name> <hash>` of `shards`.
   */
  model: string
  /** Whether the model is the mean of several sites' models. */
  finalMean: boolean
  /** The other sites that end with the same model. */
  sharedWith: readonly NamedSite[]
  /** The sites that end with another model, as far as is known here. */
  notSharedWith: readonly NamedSite[]
  /** The sites whose data the model may lack. This site may be among them. */
  missing: readonly MissingSite[]
  /** What to do about missing sites or differing models; null if all is well. */
  remedy: string | null
  /** A checkpoint of the mean, if this site refused it. */
  refusedMean?: string | undefined
  /** The state of each shard at the end. Set only for a split model. */
  shards?: readonly ShardResult[] | undefined
}

/**
 * The run's report as an event. A line of the event log is bounded, so it has no curves, and only the first sites of a
 * large swarm.
 */
export interface ReportEvent extends RunReport {
  type: 'report'
  omitted: number
}

interface ResultEvent extends RunResult {
  type: 'result'
}

export interface WarningEvent {
  type: 'warning'
  /** A reason from docs/reference/warnings.md. Events of other versions may have others. */
  reason: string
  message: string
}

/** Describes the trainer. It is recorded when the trainer is ready. */
export interface TrainerEvent {
  type: 'trainer'
  /** The backend's name, such as `onnx-cpu`. */
  backend: string
  threads: number
  /** How a LoRA base and its activations are held. */
  memory?: string | undefined
  /** The number of the model's parameters. */
  parameters: number
  tokensPerStep: number
  /** Names of the shards that the peer hosts at first. */
  shards: readonly string[]
}

/** A sample of the process's memory. */
export interface MemoryEvent {
  type: 'memory'
  /** The resident bytes of this process. */
  resident: number
  /** Bytes available to the process in all: the container's limit, or else the machine's memory. */
  limit: number
  /** Bytes of the limit that are still free. */
  available: number
}

/** What the process spent on training or serving since its previous such event. */
export interface CostEvent {
  type: 'cost'
  /** The tokens trained on or generated. */
  tokens: number
  /** The bytes sent. */
  bytes: number
  /** User and system time of all threads. */
  cpuSeconds: number
  /** The energy used; absent if unknown. */
  energy?: Energy | undefined
}

/** Where a figure for energy comes from. An `estimate` rests on a wattage that the user gave. */
export type EnergySource = 'rapl' | 'nvidia-smi' | 'estimate'

export interface Energy {
  joules: number
  sources: readonly EnergySource[]
}

/** A report on cost events. Means are null without tokens. */
export interface Cost {
  tokens: number
  cpuSeconds: number
  cpuSecondsPerToken: number | null
  bytesPerToken: number | null
  /** The energy used; absent if unknown. It is `estimated` if any of it comes from an estimate. */
  energy?: Energy & { joulesPerToken: number | null; estimated: boolean }
}

/** A recorded event: when (milliseconds since the Unix epoch) and by which peer. */
export type Recorded<E extends TelemetryEvent = TelemetryEvent> = E & {
  time: number
  by: string
  /**
   * The number of events that this one stands for, in the older lines of a long log. It has their totals, and a step
   * event their means.
   */
  merged?: number | undefined
  /** Milliseconds within which events of its type were merged. */
  windowMs?: number | undefined
}

export interface Telemetry {
  record(event: TelemetryEvent): void
}

export const silentTelemetry: Telemetry = { record: () => {} }

/** Records a warning whose message is that of `error`, which may also be a string. */
export function warn(telemetry: Telemetry, reason: WarningReason, error: unknown): void {
  telemetry.record({ type: 'warning', reason, message: messageOf(error) })
}
