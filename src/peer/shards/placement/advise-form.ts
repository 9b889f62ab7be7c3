import { sum } from 'd3-array'
import prettyBytes from 'pretty-bytes'
import { trainingBytes } from '../../../compute/trainer/memory-limit.ts'
import type { Trainer } from '../../../compute/trainer/trainer.ts'
import { type Telemetry, type TelemetryEvent, warn } from '../../../core/events/telemetry.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

interface AdviceComponents {
  telemetry: Telemetry
  trainer: Pick<Trainer, 'layout' | 'stage' | 'slice'>
}

type StepTimes = Record<'stepMs' | 'wallMs', number>

/** The `first` steps are ignored, since they fill the pipeline. Then the waiting is measured every `counted` steps. */
const STEPS = { first: 10, counted: 30 }

/**
 * The shares of the time above which a peer waits too much, and below which that is over. They differ, so that a peer
 * near the limit is not warned again and again.
 */
const WAITING = { begins: 0.5, ends: 0.4 }

/**
 * Warns if the model is too large to train whole on this machine, or if it is split into stages or slices and would
 * train at least twice as fast whole. It uses only what the peer knows anyway.
 * @param memory the bytes that parameters, gradients and optimizer state may take on this machine
 * @returns the telemetry to record the peer's own events with, since they tell how long it waits for others
 */
export function adviseForm(
  { telemetry, trainer }: AdviceComponents,
  { optimizer }: Pick<RunSpecification, 'optimizer'>,
  memory: number,
): Telemetry {
  const { layout, stage, slice } = trainer
  const part = stage ?? slice
  const bytes = (part?.layouts ?? [layout]).reduce((sum, each) => sum + trainingBytes(each, optimizer), 0)
  if (!part && bytes > memory) {
    const message = `This model needs ${prettyBytes(bytes)} and this machine has ${prettyBytes(memory)}: a run with \`stages\` divides it among peers (see \`murmur plan\`)`
    warn(telemetry, 'form', new Error(message))
  }
  if (!part || bytes > memory) return telemetry
  const watch = waitingWatch(share => {
    const message = `This peer waits for others ${Math.round(100 * share)}% of the time: without \`${stage ? 'stages' : 'slices'}\` each peer could train the whole model at least twice as fast (see \`murmur plan\`)`
    warn(telemetry, 'form', new Error(message))
  })
  return {
    record: event => {
      telemetry.record(event)
      watch(event)
    },
  }
}

/** Calls back whenever a peer begins to wait too much: at the start, or when a link gets worse. */
function waitingWatch(onWaiting: (share: number) => void): (event: TelemetryEvent) => void {
  let steps = 0
  let hasWarned = false
  const window: StepTimes[] = []
  return event => {
    if (event.type !== 'step' || ++steps <= STEPS.first) return
    window.push(event)
    if (window.length < STEPS.counted) return
    const share = waitingShare(window.splice(0))
    if (share < WAITING.ends) hasWarned = false
    if (share <= WAITING.begins || hasWarned) return
    hasWarned = true
    onWaiting(share)
  }
}

/**
 * Returns the share of the time spent waiting. It leaves out the longest step, because one pause, as for a lost host,
 * says nothing about the links.
 */
function waitingShare(steps: readonly StepTimes[]): number {
  const usual = steps.toSorted((a, b) => b.wallMs - a.wallMs).slice(1)
  return 1 - sum(usual, step => step.stepMs) / sum(usual, step => step.wallMs)
}
