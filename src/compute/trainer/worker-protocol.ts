import type { Arena, VectorLocation } from '../../core/arena.ts'
import type { ErrorData } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import type { Applied, MomentShares, Stamp, Trial } from '../../core/parameters.ts'
import type { SliceHost } from '../../core/slice-host.ts'
import type { StageHost, StagePace } from '../../core/stage-host.ts'
import type { StepScaling } from '../../core/step-scaling.ts'
import type { Tokenising } from '../data/tokenise.ts'
import type { BackendNotice } from '../engine/fallback.ts'
import type { ExpertMoment, ExpertState } from '../replica/site-expert.ts'
import type { FrozenViews } from './frozen-views.ts'
import type { HandedOver, HandOver, HandOverCancelled, ShardCall } from './shard-port.ts'
import type { SharedParameters } from './steady-parameters.ts'
import type { EvaluateInit, Evaluation, StepReport, TrainerDescription, TrainerState } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

/** The worker's initial data. */
export interface TrainerWorkerData {
  config: TrainerConfig
  /** Memory of the arena that both threads share. */
  memory: Arena['memory']
  /** Where the parameters of the frozen models in `config` lie. */
  views: FrozenViews
}

/** Requests to a trainer's worker and its replies: one row per method of `Trainer`. */
export interface TrainerCalls {
  run: { request: { until: number; reducing: boolean }; reply: null }
  snapshot: { request: { offset: number; into: VectorLocation }; reply: Stamp }
  apply: { request: { offset: number; delta: VectorLocation; scale: number; withSlope: boolean }; reply: Applied }
  tryOut: { request: { offset: number; delta: VectorLocation; scale: number }; reply: Trial | undefined }
  pass: {
    request: { call: ShardCall; values: VectorLocation; answer: VectorLocation }
    reply: unknown
  }
  readMoments: { request: MomentsLocation; reply: boolean }
  mixMoments: { request: MomentsLocation & { shares: MomentShares }; reply: null }
  addMoments: { request: MomentsLocation; reply: null }
  pace: { request: StagePace; reply: null }
  scaleSteps: { request: StepScaling; reply: null }
  leadSchedule: { request: { lead: number; steps: number | undefined; scale: number; trunkLead: number }; reply: null }
  score: { request: { parameters: Float32Array; captures: boolean }; reply: Evaluation | undefined }
  evaluate: { request: EvaluateInit; reply: Evaluation }
  save: { request: null; reply: TrainerState }
  restore: { request: TrainerState; reply: null }
  adopt: { request: { parameters: Float32Array; step: number }; reply: null }
  readExpert: { request: ExpertMoment; reply: ExpertState }
  writeExpert: { request: ExpertState; reply: null }
  train: { request: { shards: readonly string[] }; reply: null }
  takeFeedback: { request: { expert: string; into: VectorLocation }; reply: null }
  applyFeedback: { request: { expert: string; feedback: VectorLocation; weight: number }; reply: null }
  close: { request: null; reply: null }
}

interface MomentsLocation {
  offset: number
  first: VectorLocation
  second: VectorLocation
}

/** The stage or slice that the trainer computes, as plain data that its thread can send. */
export interface ShardPlace {
  stage?: Omit<StageHost, 'connect' | 'pass' | 'pace'> | undefined
  slice?: Omit<SliceHost, 'connect' | 'pass'> | undefined
}

export type TrainerMethod = keyof TrainerCalls

/** A request to the worker. Distributes over the methods, so that `method` narrows `request`. */
export type TrainerRequest<M extends TrainerMethod = TrainerMethod> = M extends TrainerMethod
  ? { id: number; method: M; request: TrainerCalls[M]['request'] }
  : never

/** Cancels a pending request, or the creation of the trainer. */
export interface TrainerCancellation {
  cancel: number | 'building'
}

/** Reply to a `reduce` message: the gradient now holds the swarm's, or is unchanged if the reduction failed. */
interface GradientReduced {
  reduced: true
}

export type ToTrainer = TrainerRequest | TrainerCancellation | GradientReduced | HandedOver

export type TrainerMessage =
  | {
      type: 'ready'
      layout: ParameterLayout
      description: TrainerDescription
      place: ShardPlace
      hasExpert: boolean
      steady: (Pick<SharedParameters, 'state'> & { values: VectorLocation }) | undefined
    }
  | HandOver
  | HandOverCancelled
  | { type: 'failed'; error: ErrorData }
  | { type: 'tokenising'; progress: Tokenising }
  | { type: 'notice'; notice: BackendNotice }
  | { type: 'step'; report: StepReport }
  | { type: 'reduce'; step: number; gradient: VectorLocation }
  | { type: 'reply'; id: number; reply: TrainerCalls[TrainerMethod]['reply'] }
  | { type: 'error'; id: number; error: ErrorData }
