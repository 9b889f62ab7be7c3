import { hostname } from 'node:os'
import type { TokenizerConfig } from '../compute/data/open-tokenizer.ts'
import type { Trainer } from '../compute/trainer/trainer.ts'
import { peerNameOf, requirePeerName } from '../core/peer-name.ts'
import type { Telemetry } from '../core/telemetry.ts'
import type { Ticket } from '../network/access/ticket.ts'
import type { Status } from '../network/membership/status.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import type { AuditLogComponents } from '../run/audit/audit-log.ts'
import type { Continuation, Successor } from '../run/checkpoint/place-run.ts'
import type { RunDirectory } from '../run/checkpoint/run-directory.ts'
import type { TokenizerSource } from '../run/model/run-tokenizer.ts'
import type { TrainerMachine, TrainerRole } from '../run/model/trainer-settings.ts'
import type { RecordSink } from '../run/records/recorder.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import type { PeerInit } from './peer.ts'
import type { TransferAudit } from './rounds/transfer-audit.ts'
import type { ExternalTrainer } from './starting/external/external-trainer.ts'
import type { FirstWeights } from './starting/setup/first-weights.ts'
import type { SwarmMemberInit } from './swarm-member.ts'
import type { EnergyInit } from './training/cost/energy-meter.ts'
import type { LimitsInit } from './training/limits/open-limits.ts'

/** A peer's part in a run, found out before it starts. */
export interface RunRole
  extends Omit<TrainerRole, 'tokenizer' | 'models' | 'partition'>,
    Pick<SwarmMemberInit, 'keeps' | 'averager'> {
  directory: RunDirectory
  /** @default the one that the fewest peers train on */
  partition?: number | undefined
  /** Started. */
  transport: Transport
  /** What lets others into a private run. */
  ticket?: Ticket
  /** With the key of its identity. @default it has none */
  sign?: AuditLogComponents['sign']
  tokenizerSource: TokenizerSource
  introducer?: PeerId
  /** The address in the invitation that it came with. */
  invitedAt?: string
  /** Further addresses that lead to the swarm, for its invitations. */
  introducers?: readonly string[]
  weights?: FirstWeights
  /** For the user, if the site's data has changed since it began this run. */
  dataWarning?: string | undefined
  /** For the founder, if another setting has displaced the default algorithm. */
  averagingWarning?: string | undefined
  /** The earlier run that it continues for the first time. */
  continues?: Continuation
  /** The newest run that continues this one with other settings. */
  continuedBy?: Successor
  /** No other peer can reach it. */
  alone?: boolean
  /** Others are there already, as far as it knows. */
  joins?: boolean
  /** It keeps the model and trains nothing. @default false */
  isKeeper?: boolean
  /** Parts of the model for which it may leave its own, where they need it more. @default none */
  movesTo?: readonly number[]
  /** An enrolled site's other writer of the audit log. */
  audit?: TransferAudit | undefined
  /** Called once the peer's events are recorded and shown. */
  onRecording?(telemetry: Telemetry): void
}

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
      | 'minSites'
      | 'waitTimeout'
      | 'moments'
      | 'shareMetrics'
    > {
  /** What others call it: letters, digits, `.`, `_`, `-` and spaces, 64 at most. @default the host's name */
  name?: string
  /** The user's own training loop, in place of the built-in trainer. `onReady` is then not called. */
  external?: ExternalTrainer | undefined
  /** A folder for TensorBoard's event file. @default none is written */
  tensorboard?: string | undefined
  /** Get every event, as the event log does. */
  sinks: readonly RecordSink[]
  /** Called with every status that another peer published. */
  onStatus?(peer: PeerId, status: Status): void
  /** Awaited once the peer can be reached and before its first event. */
  onListening?(where: Listening): Promise<void>
  /** Awaited once the trainer has its data and its state, before it trains. */
  onReady?(start: TrainingStart): Promise<void>
}

export interface TrainingStart {
  /** Index of the partition that the peer trains on. */
  partition: number
  /** Fraction of all data in that partition. */
  dataShare: number
  /** Local steps in the checkpoint that the peer resumes from; undefined if it has none. */
  resumedStep?: number
  trainer: Trainer
  /** See `TrainerRole`. */
  tokenizer?: TokenizerConfig
  /** For what the peer does besides. */
  transport: Transport
  telemetry: Telemetry
}

export interface Listening {
  peer: PeerId
  /** What others call it. */
  name: string
  run: string
  specification: RunSpecification
  directory: string
  /** The earlier run that it continues for the first time. */
  continues?: Continuation
  /** The newest run that continues this one with other settings. */
  continuedBy?: Successor
  /** One for each address, most useful first. */
  invitations: string[]
  /** At the organizer of announced rounds: the invitation with which sites enrol. */
  standing?: string | undefined
}

export const siteName = ({ name }: Pick<RunPeerInit, 'name'>): string => requirePeerName(name ?? peerNameOf(hostname()))
