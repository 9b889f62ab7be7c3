import { relative } from 'node:path'
import { listChanges } from '../../core/settings/changes.ts'
import type { TrainingStart } from '../../peer/starting/setup/run-role.ts'
import type { Continuation, Successor } from '../../run/checkpoint/successor.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { stepsOfEpochs } from '../../run/specification/epoch-steps.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { formatPercent } from '../../tasks/format.ts'

// Notes that a peer prints before it trains, for example that it resumes a run or uses only some of the data.

/**
 * Says which earlier run or round this one starts from, and what has changed.
 * @param hasPeers whether others can join this run
 */
export function continuationText(
  { run, step, changes, round, from, earlier, hasOtherBase, startsOver }: Continuation,
  hasPeers: boolean,
): string {
  const last = from ? `the model of round ${from}` : "the last round's model"
  const kept = startsOver ? 'the untrained model' : last
  const start = round
    ? `Round ${round} begins with ${hasOtherBase ? 'a new adapter' : kept}, a full budget and a fresh schedule${changes.length > 0 ? `; ${listChanges(changes)}` : ''}`
    : `Continuing run ${run} from step ${step} with ${listChanges(changes)}`
  const text = earlier ? `${start}. The earlier result is in ${relative('.', earlier)}` : start
  const advice = round
    ? ''
    : '. If they still train, it is better to end that run with `murmur stop`, and begin the next --round'
  return hasPeers ? `${text}\nThis is a new run: other peers must join again, with the new invitation${advice}` : text
}

export function successorText({ directory, changes }: Successor): string {
  return `${relative('.', directory)} continues this run with ${listChanges(changes)}: start with these settings to resume that one`
}

export function resumeText(step: number, { steps }: Pick<RunSpecification, 'steps'>): string {
  return `Resuming from step ${step}${steps === undefined ? '' : ` of ${steps}`}`
}

/** Says how much of the data the peer trains on. Returns undefined if that is all but the validation set. */
export function shareText(
  { partition, dataShare }: Pick<TrainingStart, 'partition' | 'dataShare'>,
  { data: { kind, partitions, validation } }: Pick<RunSpecification, 'data'>,
): string | undefined {
  if (dataShare === 0) return `Training on the activations of other peers, which can reveal their ${kind} to this one`
  if (partitions === 1 || formatPercent(dataShare) === formatPercent(1 - validation)) return undefined
  const part = `partition ${partition + 1} of ${partitions}`
  const all = `a run started with --set data.partitions=1 uses ${formatPercent(1 - validation)}`
  return `Training on ${formatPercent(dataShare)} of the ${kind}: ${part}; ${all}`
}

/** Tells a peer with data what the other hosts of a model in stages or slices can learn about it. */
export function exposureText(
  { dataShare }: Pick<TrainingStart, 'dataShare'>,
  run: RunSpecification,
): string | undefined {
  const kind = divisionOf(run)?.kind
  if (!kind || dataShare === 0) return undefined
  return `The hosts of the other ${kind}s receive this site's activations and gradients, from which they can recover its text, answers included. Train only with hosts that may read it`
}

/**
 * Says how many epochs of this peer's data a fine-tuning's steps are. All peers make the same number of steps, so each
 * has its own number of epochs.
 */
export function epochsText(
  { trainer, resumedStep }: Pick<TrainingStart, 'trainer' | 'resumedStep'>,
  { base, steps, sites, parent, round }: RunSpecification,
): string | undefined {
  const { epochSteps } = trainer.description
  if (!base || !steps || !epochSteps) return undefined
  const text = `${steps} steps are ${Number((steps / epochSteps).toPrecision(2))} epochs of this peer's data`
  // Whoever lengthens a run may have meant it for new data, which then gets only the added steps.
  if (parent && !round && resumedStep)
    return `${text}, but ${resumedStep} were made before; if the data is new, --round 2 at the founder makes all of them on it`
  if (
    sites?.epochs !== undefined &&
    steps < epochSteps &&
    steps < stepsOfEpochs(sites.epochs, epochSteps, sites.leastSteps)
  )
    return `${text}; the run grows with its largest site`
  return steps >= epochSteps ? text : `${text}; a run with --steps ${Math.ceil(epochSteps)} would cover all of it`
}

/** Names the averaging algorithm. It may follow from the model's size or from privacy, so the user may not know it. */
export function averagingText({ averaging }: Pick<RunSpecification, 'averaging'>): string {
  const isSecure = 'secure' in averaging && averaging.secure
  return `Averaging algorithm: ${averaging.algorithm}${isSecure ? ', with secure aggregation' : ''}`
}
