/**
 * The public API: run a peer from a program, or build one from parts of your own. `ARCHITECTURE.md` says how the parts
 * fit; everything here is documented where it is defined.
 */

export type { ChatMessage } from './compute/data/chat/chat-template.ts'
// For models of your own: docs/guides/custom-models.md.
export { classifier } from './compute/models/classifier.ts'
export { normal, ones, zeros } from './compute/models/initialize.ts'
export { accuracy, crossEntropy, gelu, layerNorm, linear } from './compute/models/layers.ts'
export type { Model, ModelParameter, ModelPart, NamedTensors } from './compute/models/model.ts'
export type { DataShape, ModelFactory } from './compute/models/model-kind.ts'
export type { ModelData } from './compute/models/module-data.ts'
export type { Mode, ModuleParameter } from './compute/models/module-model.ts'
export { buildTrainer } from './compute/trainer/build-trainer.ts'
export type { PeerTrainer, StepReport, Trainer } from './compute/trainer/trainer.ts'
export type { TrainerConfig } from './compute/trainer/trainer-config.ts'
export { workerTrainer } from './compute/trainer/worker-trainer.ts'
export { type ErrorCode, MurmurError } from './core/errors.ts'
export type { Recorded, Telemetry, TelemetryEvent } from './core/events/telemetry.ts'
export { type Random, random } from './core/math/random.ts'
export { Reputation } from './core/mesh/reputation.ts'
export { layoutParameters, type ParameterLayout } from './core/model/layout.ts'
// Used everywhere.
export { type Clock, systemClock } from './core/time/clock.ts'
export type { ParameterHost } from './core/vectors/parameters.ts'
export { createAverager } from './exchange/algorithms/registry.ts'
// For averaging of your own: docs/reference/averaging.md.
export type { Averager, AveragerComponents, AveragerFactory } from './exchange/averager.ts'
export { synchronousAverager } from './exchange/averaging/synchronous-rule.ts'
export type { NamedCodec } from './exchange/compression/codecs.ts'
export { scaledBlocks } from './exchange/compression/scaled-blocks.ts'
export { groupMean } from './exchange/rounds/group-mean.ts'
export { ringAllReduce } from './exchange/rounds/ring-all-reduce.ts'
export { metropolisHastings } from './exchange/topology/mixing.ts'
export { Topology } from './exchange/topology/topology.ts'
// Experiments: docs/guides/experiments.md.
export type { CellRecord } from './experiment/cell-record.ts'
export type { ExperimentOptions, ExperimentResult } from './experiment/experiment-options.ts'
export { runExperiment } from './experiment/run-experiment.ts'
export type { ExperimentFile } from './experiment/specification/experiment-schema.ts'
export { AdmissionGate, type AdmissionRequest, type AdmissionRule } from './network/admission.ts'
export { type Libp2pTransportInit, libp2pTransport } from './network/libp2p/transport.ts'
export { memoryNetwork } from './network/memory.ts'
export type { Channel, PeerId, Transport } from './network/transport.ts'
export type { NetworkInit } from './peer/connection/open-transport.ts'
// For a training loop of your own: docs/reference/external-trainers.md.
export { externalSpecification } from './peer/external/external-specification.ts'
export type {
  ExternalModel,
  ExternalStep,
  ExternalTensor,
  ExternalTrainer,
  LoopListener,
} from './peer/external/external-trainer.ts'
// A peer as the command line runs it.
export {
  joinPeer,
  type LaunchInit,
  startPeer,
  trainAlone,
} from './peer/launch.ts'
// A peer from parts.
export { createPeer, type Peer, type PeerComponents, type PeerInit } from './peer/peer.ts'
export type { Listening } from './peer/starting/setup/run-role.ts'
// Generating with a pretrained or fine-tuned model: docs/reference/models.md.
export type { ModelProgress } from './pretrained/model-progress.ts'
export { formatInvitation, type Invitation, parseInvitation } from './run/access/invitation.ts'
// Checkpoints and records.
export { latestCheckpoint, readCheckpoint, writeCheckpoint } from './run/checkpoint/checkpoint.ts'
export type { CheckpointState } from './run/checkpoint/checkpoint-file.ts'
export type { CheckpointStore } from './run/checkpoint/checkpoint-store.ts'
export { readEvents } from './run/records/read-events.ts'
export { type PeerSummary, summarize } from './run/records/summary.ts'
export { summarizeSwarm } from './run/records/swarm-summary.ts'
// The run.
export { parseSpecification } from './run/specification/parse.ts'
export { canonicalSpecification, runId } from './run/specification/run-id.ts'
export type { RunSpecification } from './run/specification/schema.ts'
export { type GenerateInit, type Generation, generate } from './serve/generate.ts'
export { type OpenedModel, type OpenModelInit, openModel } from './serve/open-model.ts'
