import { hostname } from 'node:os'
import type { TokenizerConfig } from '../../../compute/data/tokenizers/open-tokenizer.ts'
import type { Trainer } from '../../../compute/trainer/trainer.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import { peerNameOf, requirePeerName } from '../../../core/mesh/peer-name.ts'
import type { Ticket } from '../../../network/access/ticket.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import type { AuditLogComponents } from '../../../run/audit/audit-log.ts'
import type { Continuation, Successor } from '../../../run/checkpoint/successor.ts'
import type { TokenizerSource } from '../../../run/model/run-tokenizer.ts'
import type { TrainerMachine, TrainerRole } from '../../../run/model/trainer-settings.ts'
import type { OwnRun } from '../../../run/opening/open-own-run.ts'
import type { RecordSink } from '../../../run/records/recorder.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { ExternalTrainer } from '../../external/external-trainer.ts'
import type { PeerInit } from '../../life/peer-options.ts'
import type { SwarmMemberInit } from '../../member/swarm-member.ts'
import type { EnergyInit } from '../../training/cost/energy-meter.ts'
import type { LimitsInit } from '../../training/limits/open-limits.ts'
import type { TransferAudit } from '../../training/recording/transfer-audit.ts'

/** A peer's role in a run, as it is worked out before the peer starts. */
export interface RunRole
  extends Omit<TrainerRole, 'tokenizer' | 'models' | 'partition'>,
    Pick<SwarmMemberInit, 'keeps' | 'averager'>,
    Pick<PeerInit, 'asksBeforeLongWait'>,
    Pick<OwnRun, 'directory' | 'weights' | 'dataWarning' | 'continues' | 'continuedBy'> {
  /** The partition of the data to train on. @default the one that the fewest peers train on */
  partition?: number | undefined
  /** The peer's transport, already started. */
  transport: Transport
  /** The ticket that goes into this peer's invitations, and lets others into a private run. */
  ticket?: Ticket
  /** Signs the audit log with the key of the peer's identity. @default it has no such key */
  sign?: AuditLogComponents['sign']
  tokenizerSource: TokenizerSource
  introducer?: PeerId
  /** The address in the invitation with which this peer joined. */
  invitedAt?: string
  /** Further addresses that lead to the swarm. They go into this peer's invitations. */
  introducers?: readonly string[]
  /** Whether the peer has no network, so that no other can reach it. */
  alone?: boolean
  /** Whether the peer expects others to be there already. */
  joins?: boolean
  /** Whether the peer is a keeper, which holds the model for absent sites and trains nothing. @default false */
  isKeeper?: boolean
  /** The stages or slices for which the peer may leave its own, if they need it more. @default none */
  movesTo?: readonly number[]
  /** At an enrolled site, the second writer of the audit log, which records who fetches a finished round's model. */
  audit?: TransferAudit | undefined
  /** Called once the peer's events are recorded and shown. */
  onRecording?(telemetry: Telemetry): void
}

/** The options that a user gives for this machine's peer, as opposed to the settings that the whole run shares. */
export interface RunPeerInit
  extends TrainerMachine,
    LimitsInit,
    Pick<EnergyInit, 'watts'>,
    Pick<SwarmMemberInit, 'hosts' | 'region'>,
    Pick<
      PeerInit,
      | 'linger'
      | 'finalMean'
      | 'collect'
      | 'quorum'
      | 'currentQuorum'
      | 'awaitsPartner'
      | 'minSites'
      | 'waitTimeout'
      | 'moments'
      | 'shareMetrics'
    > {
  /**
   * The name under which other peers show this one: at most 64 letters, digits, `.`, `_`, `-` and spaces.
   * @default the host's name
   */
  name?: string
  /** The user's own training loop, in place of the built-in trainer. `onReady` is then not called. */
  external?: ExternalTrainer | undefined
  /** Whether the user agrees to go on with a stored run that cannot train exactly as it began. @default false: it is asked */
  migrate?: boolean | undefined
  /** Whether a run that has lost a site ends like any other. @default false: it saves its model, and then fails with `SITE_MISSING` */
  allowMissing?: boolean | undefined
  /** A folder for TensorBoard's event file. @default none is written */
  tensorboard?: string | undefined
  /** Sinks that get every event, as the event log does. */
  sinks: readonly RecordSink[]
  /** Called with every status that another peer published. */
  onStatus?(peer: PeerId, status: Status): void
  /** Awaited once the peer can be reached and before its first event. */
  onListening?(where: Listening): Promise<void>
  /** Awaited once the trainer has its data and its state, before it trains. */
  onReady?(start: TrainingStart): Promise<void>
}

export interface TrainingStart {
  /** The index of the partition that the peer trains on. */
  partition: number
  /** The fraction of all data that lies in that partition. */
  dataShare: number
  /** The local steps in the checkpoint that the peer resumes from. Undefined if it has none. */
  resumedStep?: number
  trainer: Trainer
  /** The run's tokenizer, with the path of its file on this machine. */
  tokenizer?: TokenizerConfig
  /** The peer's transport, for anything that the peer does beside training. */
  transport: Transport
  telemetry: Telemetry
}

export interface Listening {
  peer: PeerId
  /** The name under which other peers show this one. */
  name: string
  run: string
  specification: RunSpecification
  directory: string
  /** The earlier run that this one continues. Set only at the first start after the change. */
  continues?: Continuation
  /** The newest run that continues this one with other settings. */
  continuedBy?: Successor
  /** The invitations to this peer: one for each of its addresses, the most useful first. */
  invitations: string[]
  /** The invitation with which sites enrol for all rounds. Set only at the organizer of announced rounds. */
  standing?: string | undefined
}

export const siteName = ({ name }: Pick<RunPeerInit, 'name'>): string => requirePeerName(name ?? peerNameOf(hostname()))
