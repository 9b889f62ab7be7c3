import { percent, quantity } from '../../browser/format.ts'
import { commandName } from '../../core/command-name.ts'
import { dataUnit } from '../../core/events/data-unit.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import { summarizeSwarm } from '../../run/records/swarm-summary.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { type DemoSamples, type SwarmMeasurement, TEMPERATURE } from '../../tasks/demo/measure.ts'
import { formatBytes, formatCount, formatDuration, formatLoss } from '../../tasks/format.ts'
import { withoutControls } from '../terminal/output.ts'

/** Results of the swarm. The last `--json` object of the demo. */
export interface DemoOutcome {
  /** The number of peers that finished. */
  peers: number
  /** The number of the model's parameters. */
  parameters: number
  /** The tokens that all peers together trained on. */
  tokens: number
  /** The time from the start of the first process to the end of the last. */
  wallSeconds: number
  /** The loss in nats per token, of the mean of the peers' parameters and of each peer's own. */
  validationLoss: {
    averaged: { start: number; end: number }
    perPeer: { start: number; end: number }[]
    /** The loss of one more peer that trained as many steps at the same time, without the others. */
    alone?: { end: number }
  }
  /** Root mean square distance of the peers' parameters to their mean. */
  consensusDistance: { start: number; end: number }
  exchanges: PeerSummary['exchanges']
  /** How often each peer published each of its shards, or a part of it, through gossipsub. Only under `fragments`. */
  publications?: number[]
  /** Local steps between snapshot and application. */
  staleness: { p50: number; p95: number; max: number }
  bytesSent: { perPeer: number; perToken: number }
  tokensPerSecond: { perPeer: number; total: number }
  /** The share of the peers' wall time after warm-up that they spent in training steps. */
  trainingShare: number
  /** What the averaged model and the lone peer's write after the same prompt. */
  samples?: DemoSamples
}

export interface DemoMeasurements {
  parameters: number
  wallSeconds: number
  start: SwarmMeasurement
  end: SwarmMeasurement
  alone?: SwarmMeasurement
  publications?: number[]
  samples?: DemoSamples
}

export function outcomeOf(summaries: readonly PeerSummary[], measured: DemoMeasurements): DemoOutcome {
  const { parameters, wallSeconds, start, alone, publications, samples } = measured
  const end = beforeMean(measured.end, summaries)
  const swarm = summarizeSwarm(summaries)
  return {
    peers: swarm.peers,
    parameters,
    tokens: swarm.tokens,
    wallSeconds,
    validationLoss: {
      averaged: { start: start.averaged, end: end.averaged },
      perPeer: end.perPeer.map(loss => ({ start: start.averaged, end: loss })),
      ...(alone && { alone: { end: alone.averaged } }),
    },
    consensusDistance: { start: start.consensusDistance, end: end.consensusDistance },
    exchanges: swarm.exchanges,
    ...(publications?.some(Boolean) && { publications }),
    staleness: swarm.staleness,
    bytesSent: swarm.bytesSent,
    tokensPerSecond: swarm.tokensPerSecond,
    trainingShare: swarm.trainingShare,
    ...(samples && { samples }),
  }
}

/** Restores the peers' figures from before they took their mean, since their checkpoints hold only that mean. */
function beforeMean(end: SwarmMeasurement, summaries: readonly PeerSummary[]): SwarmMeasurement {
  const own = summaries.flatMap(({ finalMean }) => finalMean ?? [])
  if (own.length < summaries.length) return end
  const squares = own.reduce((sum, { distance }) => sum + distance ** 2, 0)
  return {
    averaged: end.averaged,
    perPeer: own.map(({ before }, i) => before ?? end.perPeer[i]!),
    consensusDistance: Math.sqrt(squares / own.length),
  }
}

/** How parameters travel, for the two kinds of gossip. */
const ROUTES: Partial<Record<RunSpecification['averaging']['algorithm'], string>> = {
  pairwise: 'with one random partner at a time, over direct streams (pairwise)',
  fragments: 'through gossipsub: each peer publishes its parameters to its neighbours (fragments)',
}

/** Renders the demo's results for people. @param columns the width of the terminal, if the output is one */
export function outcomeText(
  outcome: DemoOutcome,
  { specification, directory }: { specification: RunSpecification; directory: string },
  columns = 100,
): string {
  const { validationLoss, exchanges, staleness, bytesSent, tokensPerSecond, consensusDistance, samples } = outcome
  const { averaging } = specification
  const unit = dataUnit(specification)
  const { averaged, perPeer, alone } = validationLoss
  const failed = Object.entries(exchanges.failed).map(([reason, count]) => `, ${count} ${reason}`)
  const speed = `${formatCount(tokensPerSecond.total)} ${unit}s/s in total, ${percent(outcome.trainingShare)} of the time in training steps`
  return [
    `${outcome.peers} ${outcome.peers === 1 ? 'peer' : 'peers'}, ${formatCount(outcome.parameters)} parameters, ${formatCount(outcome.tokens)} ${unit}s in ${formatDuration(outcome.wallSeconds * 1000)}`,
    `validation loss     averaged model ${formatLoss(averaged.start)} -> ${formatLoss(averaged.end)}; peers ${perPeer.map(peer => formatLoss(peer.end)).join(', ')}`,
    ...(alone ? [`                    a peer that trained alone, for as many steps: ${formatLoss(alone.end)}`] : []),
    `averaging           ${ROUTES[averaging.algorithm] ?? averaging.algorithm}`,
    ...publicationsText(outcome, specification),
    `exchanges           ${exchanges.ok} of ${exchanges.tried} succeeded${failed.join('')}`,
    `staleness           p50 ${staleness.p50}, p95 ${staleness.p95}, max ${staleness.max} steps`,
    ...boundText(outcome, averaging),
    `consensus distance  ${quantity(consensusDistance.start)} -> ${quantity(consensusDistance.end)}`,
    `traffic             ${formatBytes(bytesSent.perPeer)} sent per peer, ${quantity(bytesSent.perToken)} bytes per ${unit}`,
    `speed               ${tokensPerSecond.total > 0 ? speed : 'not measured: the run was too short'}`,
    ...(samples ? samplesText(samples, columns) : []),
    '',
    `Next: ${commandName()} serve ${directory}/peer-1`,
    `      ${commandName()} generate ${directory}/peer-1 --prompt "${samples?.prompt ?? 'The '}" --temperature ${TEMPERATURE}`,
    `      ${commandName()} dashboard ${directory}`,
  ].join('\n')
}

function publicationsText({ publications }: DemoOutcome, { steps, averaging }: RunSpecification): string[] {
  if (!publications) return []
  const counts = `the peers published ${publications.map(Math.round).join(', ')} times${steps ? ` in ${steps} steps` : ''}`
  const isAuto = 'every' in averaging && averaging.every === 'auto'
  return [
    `publications        ${counts}`,
    ...(isAuto ? ['                    as often as each could afford; averaging.every sets a fixed period'] : []),
  ]
}

function boundText({ exchanges }: DemoOutcome, averaging: RunSpecification['averaging']): string[] {
  if (!('staleness' in averaging) || averaging.staleness.policy !== 'bounded') return []
  const { bound } = averaging.staleness
  return [
    `staleness bound     ${bound} ${bound === 1 ? 'step' : 'steps'}, which refused ${exchanges.failed['too-stale'] ?? 0} of ${exchanges.tried} exchanges`,
  ]
}

function samplesText({ prompt, averaged, alone }: DemoSamples, columns: number): string[] {
  return [
    ...['', 'The swarm generates:', ...wrapped(prompt + averaged, columns)],
    ...(alone === undefined ? [] : ['', 'The peer that trained alone generates:', ...wrapped(prompt + alone, columns)]),
  ]
}

/** The text as one paragraph, indented. */
function wrapped(text: string, columns: number): string[] {
  const lines = ['']
  for (const word of withoutControls(text).split(/\s+/)) {
    if (lines.at(-1)!.length + 1 + word.length >= Math.min(columns, 100) - 2) lines.push('')
    lines.push(`${lines.pop()} ${word}`)
  }
  return lines.map(line => ` ${line}`)
}
