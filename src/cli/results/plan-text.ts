import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { commandName } from '../../core/command-name.ts'
import { splitShardName } from '../../core/model/shard-layout.ts'
import { isLongWait } from '../../exchange/sparse/link-pace.ts'
import type { Plan, PlanInit } from '../../experiment/plan/plan-forms.ts'
import type { WritingPlan } from '../../experiment/plan/plan-writing.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { STAGED_BATCH, TUNING_BATCH } from '../../run/specification/stage-defaults.ts'
import { formatBytes, formatCount, formatDuration, formatPercent, formatRough } from '../../tasks/format.ts'
import type { RunEstimate } from '../../tasks/plan/estimate-run.ts'
import type { FineTuningPlan } from '../../tasks/plan/plan-fine-tuning.ts'
import type { RunPlan } from '../../tasks/plan/plan-run.ts'
import type { StagesPlan } from '../../tasks/plan/plan-stages.ts'
import { stalenessText } from '../../tasks/staleness-text.ts'
import { pairs, table } from '../terminal/table.ts'

export function describePlan(plan: RunPlan): string {
  if (plan.kind === 'fine-tuning') return fineTuningText(plan)
  if (plan.kind === 'stages') return stagesText(plan)
  if (plan.kind === 'layouts') return planText({ ...plan.figures, notes: plan.notes }, plan.figures)
  return [`${describePeers(plan.figures)}:`, ...generationLines(plan.figures, plan.model)].join('\n')
}

/** Formats a plan for the terminal: the layouts as a table, the choice with its reason, and the notes. */
export function planText(
  { forms, chosen, reason, notes }: Plan,
  { peers, links }: Pick<PlanInit, 'peers' | 'links'>,
): string {
  const rows = forms.map(({ form, fits, tokensPerSecond, bytesPerToken, bubble, ...each }) => [
    form === chosen ? `${form} *` : form,
    `${formatBytes(each.memory)}${fits ? '' : ', too much'}`,
    formatCount(tokensPerSecond),
    formatCount(bytesPerToken),
    formatPercent(bubble),
  ])
  return [
    `${describePeers({ peers, links })}:`,
    ...table(['layout', 'memory per peer', 'tokens/s', 'bytes/token', 'idle'], rows),
    ...(chosen === null ? [] : [`* recommended: ${adviceFor(chosen)}`, `  ${reason}`]),
    ...notes,
  ].join('\n')
}

function adviceFor(form: string): string {
  if (form === 'whole') return 'a full replica on every peer, which is the default'
  return `${form.startsWith('experts') ? `model: {${form}}` : form} in run.yaml`
}

function fineTuningText({ figures: { peers, links, fineTuning: estimate }, run, description }: FineTuningPlan): string {
  const { steps, disk, sent, download, stepMs, totalMs, algorithm } = estimate
  const parts = Object.entries(estimate.ms).filter(([, ms]) => ms > 0)
  return pairs([
    ['sites', `${peers.length}, each with a machine of its own, as much data as here, and ${links.bandwidth} Mb/s`],
    ['data', description.data],
    [
      'steps',
      `${steps}; one takes ${formatDuration(stepMs)} here, on ${description.backend} with --threads ${description.threads}`,
    ],
    [
      'duration',
      `about ${formatDuration(totalMs)}: ${parts.map(([name, ms]) => `${name} ${formatDuration(ms)}`).join(', ')}`,
    ],
    ['pace', algorithm === 'sparse' ? paceText(estimate.ms) : undefined],
    [
      'memory',
      `${formatBytes(estimate.memory)}${description.backend === 'pytorch' ? `, beside PyTorch's. ${description.memory?.summary}` : ''}`,
    ],
    ['disk', `${formatBytes(disk)} for ${run.base ? 'the cached base and ' : ''}checkpoints`],
    [
      'traffic',
      `about ${formatBytes(sent)} each way at each site, with ${runFeatures(run).secure ? 'secure ' : ''}${algorithm}`,
    ],
    ['impractical', estimate.impractical],
    [
      'joining',
      peers[1] &&
        `${formatDuration(download.ms)} more, if each joiner has to fetch ${formatBytes(download.bytes)} first`,
    ],
  ]).join('\n')
}

/** Says why a run under `sparse` takes longer than its steps, if it does. */
function paceText({ steps, network }: RunEstimate['ms']): string | undefined {
  if (network === 0) return undefined
  const question = isLongWait(steps + network, steps) ? '; `start` asks first, unless it has --wait-for-links' : ''
  return `the steps wait until the links have carried what they learn, which a run with --time does not${question}`
}

function stagesText({ figures, run, tokens, choice, obstacle }: StagesPlan): string {
  const { stages, links, tokensPerSecond, linkLimit } = figures
  const { context } = run.model as AdapterSettings
  const rows = stages.map(({ blocks, memory, needs, weights }, i) => [
    splitShardName('stage', i),
    `${blocks}`,
    ...[memory, needs.bfloat16, needs.nf4].map(formatBytes),
    weights ?? 'does not fit',
  ])
  const advice = `Start with --set 'stageBlocks=[${stages.map(({ blocks }) => blocks)}]', and give each peer its --host.`
  return [
    `On GPUs under PyTorch, with sequences of ${context} tokens:`,
    ...table(['stage', 'blocks', 'memory', 'bfloat16 needs', 'nf4 needs', 'base in'], rows),
    ...(!obstacle && !run.stageBlocks ? [advice] : []),
    `With GPUs of 50 TFLOP/s, ${links.bandwidth} Mb/s and batches of ${run.batch} x ${tokens} tokens: about ${formatCount(tokensPerSecond)} tokens/s, of ${formatCount(linkLimit)} that the links can carry.`,
    ...timeLines(run, figures),
    `${stalenessText(run, choice)}.`,
  ].join('\n')
}

/** Compares batches by the time to a loss. A large batch has more tokens a second, but may learn less from them. */
function timeLines({ steps = 0 }: RunSpecification, { seconds, smallBatchSeconds }: StagesPlan['figures']): string[] {
  if (seconds === null) return []
  const own = `The run's ${steps} steps take about ${formatDuration(1000 * seconds)}.`
  if (smallBatchSeconds === null) return [own]
  const small = `Batches of ${TUNING_BATCH} take ${formatDuration(1000 * smallBatchSeconds)} for the same examples`
  return steps >= STAGED_BATCH.leastSteps
    ? [`${own} ${small}, and should learn about as much if the learning rate follows the batch.`]
    : [`${own} ${small}, but so few steps are likely to end at a higher loss: leave out --batch.`]
}

function generationLines({ forms, chosen }: WritingPlan, model: string): string[] {
  const rows = forms.map(({ form, memory, fits, msPerToken, bytesPerToken }) => [
    form === chosen ? `${form} *` : form,
    `${memory.map(formatBytes).join(' and ')}${fits ? '' : ', too much'}`,
    formatRough(msPerToken),
    formatCount(bytesPerToken),
  ])
  const lines = table(['layout', 'memory', 'ms/token', 'bytes/token'], rows)
  return chosen === null ? lines : [...lines, `* recommended: ${lendingAdvice(chosen, model)}`]
}

function lendingAdvice(form: string, model: string): string {
  if (form === 'whole') return 'the whole model on one machine, as it fits'
  return `on the other machine \`${commandName()} lend ${model} --layers ${form.replace('layers: ', '')}\``
}

/** Describes planned peers in a line: "2 peers, as fast as this machine, with 8 GB, 100 Mb/s and 25 ms each". */
function describePeers({ peers, links }: Pick<PlanInit, 'peers' | 'links'>): string {
  const count = peers.length === 1 ? '1 peer' : `${peers.length} peers`
  const speeds = distinct(peers.map(({ speed }) => `${Number(speed.toPrecision(2))}`))
  const relative = `${speeds === '1' ? '' : `${speeds} times `}as fast as this machine`
  const memory = distinct(peers.map(({ memory }) => formatBytes(memory)))
  const [bandwidth, latency] = [links.bandwidth, links.latency].map(value => Number(value.toPrecision(2)))
  return `${count}, ${relative}, with ${memory}, ${bandwidth} Mb/s and ${latency} ms each`
}

const distinct = (values: readonly string[]): string => [...new Set(values)].join(', ')
