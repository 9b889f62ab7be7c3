import type { TrainingGraph } from '../../compute/engine/engine.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import { meanVector } from '../../core/vectors/vector.ts'
import { deriveTransport } from '../../network/derived-transport.ts'
import { parseJson } from '../../network/messages.ts'
import type { Transport } from '../../network/transport.ts'
import { SITE_PROTOCOL, siteReport } from '../../peer/member/site-report.ts'
import type { Attack, Knowledge } from './attack.ts'

/** The ports of an attacker, in place of those that an honest peer gets. */
export interface Disguise {
  graph(graph: TrainingGraph, gradients: Float32Array): TrainingGraph
  trainer(trainer: Trainer): Trainer
  transport(transport: Transport): Transport
}

export function disguise(attack: Attack, knowledge: Pick<Knowledge, 'honest'>): Disguise {
  const { claim, train = claim ? idle : undefined } = attack
  return {
    graph: (graph, gradients) => train?.(graph, gradients) ?? graph,
    trainer: trainer => (claim ? claiming(trainer, claim, knowledge) : boasting(trainer, attack)),
    transport: transport => (attack.report ? misreporting(transport, attack.report) : transport),
  }
}

function boasting(trainer: Trainer, { moments, examples }: Attack): Trainer {
  if (examples) trainer.description.examples = examples
  const read = trainer.readMoments?.bind(trainer)
  if (moments && read) trainer.readMoments = (offset, into) => read(offset, into).finally(() => moments(into))
  return trainer
}

/** Changes the reports that the attacker's followers get. */
function misreporting(transport: Transport, change: NonNullable<Attack['report']>): Transport {
  const changed = (bytes: Uint8Array): Uint8Array =>
    Buffer.from(JSON.stringify(change(siteReport.loose().parse(parseJson(bytes)))))
  return deriveTransport(transport, {
    handle: (protocol, handler) =>
      transport.handle(protocol, (channel, signal) => {
        const send = channel.send.bind(channel)
        if (protocol === SITE_PROTOCOL.id) channel.send = (bytes, inner) => send(changed(bytes), inner)
        return handler(channel, signal)
      }),
  })
}

/** Makes steps that cost nothing and change nothing. */
export function idle(graph: TrainingGraph, gradients: Float32Array): TrainingGraph {
  return {
    ...graph,
    lossAndGradients: async () => {
      gradients.fill(0)
      return 0
    },
  }
}

/**
 * Makes others see what the attacker claims. Nothing that it is told to apply changes its parameters. Its peer is
 * unchanged, and takes it for a user's loop that tells nothing about its optimizer.
 */
function claiming(
  trainer: Trainer,
  claim: NonNullable<Attack['claim']>,
  { honest }: Pick<Knowledge, 'honest'>,
): Trainer & { readings: readonly never[] } {
  return {
    readings: [],
    layout: trainer.layout,
    description: trainer.description,
    stage: trainer.stage,
    slice: trainer.slice,
    allocate: length => trainer.allocate(length),
    run: (...call) => trainer.run(...call),
    leadSchedule: lead => trainer.leadSchedule(lead),
    evaluate: signal => trainer.evaluate(signal),
    save: () => trainer.save(),
    restore: state => trainer.restore(state),
    adopt: (parameters, step) => trainer.adopt(parameters, step),
    train: shards => trainer.train(shards),
    takeFeedback: (...call) => trainer.takeFeedback(...call),
    applyFeedback: async () => {},
    close: () => trainer.close(),
    apply: (offset, delta) => trainer.apply(offset, delta, 0),
    snapshot: async (offset, into, signal) => {
      const stamp = await trainer.snapshot(offset, into, signal)
      const others = honest().map(parameters => parameters.subarray(offset, offset + into.length))
      if (others.length > 0) into.set(meanVector(others))
      claim(into, offset)
      return stamp
    },
  }
}
