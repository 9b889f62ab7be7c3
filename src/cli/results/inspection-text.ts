import type { ModelConfig } from '../../compute/models/registry.ts'
import { type DataUnit, dataUnit } from '../../core/events/data-unit.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { lengthFor } from '../../run/records/run-length.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { frozenModels } from '../../run/specification/frozen-models.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { predictsTokens } from '../../run/specification/sites.ts'
import { startsOver } from '../../run/specification/starts-over.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import {
  describeTokenizer,
  formatBytes,
  formatCount,
  formatDuration,
  formatLoss,
  formatPercent,
  formatValidation,
} from '../../tasks/format.ts'
import type {
  CheckpointInspection,
  Inspection,
  ModelInspection,
  RecordsInspection,
  TensorInspection,
} from '../../tasks/inspect/inspection.ts'
import type { InvitationPreview } from '../../tasks/inspect/preview-invitation.ts'
import { withoutControls } from '../terminal/output.ts'
import { callsText } from '../terminal/render-peer.ts'
import { pairs, table } from '../terminal/table.ts'

/** Formats an inspection as text, without side effects. */
export function renderInspection(inspection: Inspection, withTensors: boolean): string {
  const { path, run, specification, checkpoint, records } = inspection
  const sections = [
    pairs([['path', path], ['run', run], ...specificationPairs(specification)]),
    checkpoint ? checkpointLines(checkpoint, dataUnit(specification)) : ['No checkpoint yet'],
    records &&
      recordLines(
        records,
        lengthFor(records, specification ?? {}).steps,
        dataUnit(specification),
        specification && predictsTokens(specification),
      ),
    checkpoint && withTensors && tensorLines(checkpoint.tensors),
  ]
  return sections
    .filter(lines => lines !== undefined && lines !== false)
    .map(lines => lines.join('\n'))
    .join('\n\n')
}

function specificationPairs(specification: RunSpecification | undefined): [string, string | undefined][] {
  if (!specification) return []
  const { name, parent, model, data, averaging, steps, tokens, batch } = specification
  if (model.kind === 'external')
    return [
      ['name', name],
      ['model', 'external'],
      ['averaging', averagingText(averaging)],
    ]
  const division = divisionOf(specification)
  const paths = data.kind === 'text' ? data.paths.join(', ') || 'package documentation' : data.images
  return [
    ['name', name],
    ['continues', parent && `run ${parent}${startsOver(specification) ? ', but without its model' : ''}`],
    ['model', `${describeModel(model)}${division ? `, in ${division.count} ${division.kind}s` : ''}`],
    ...frozenModels(specification).map(({ key, file }): [string, string] => [
      key,
      `${file.file}, SHA-256 ${file.sha256}`,
    ]),
    ['data', `${data.kind}, ${paths}`],
    ['tokenizer', data.kind === 'text' ? describeTokenizer(data.tokenizer) : undefined],
    tokens === undefined
      ? ['steps', `${steps} of batch ${batch}`]
      : [`${dataUnit(specification)}s`, `${formatCount(tokens)} of all peers together, batch ${batch}`],
    ['averaging', averagingText(averaging)],
  ]
}

function averagingText(averaging: RunSpecification['averaging']): string {
  if (averaging.algorithm === 'none') return 'none'
  const { algorithm, every } = averaging
  return every === 'auto' ? `${algorithm}, at an adaptive interval` : `${algorithm} every ${every} steps`
}

function checkpointLines(checkpoint: CheckpointInspection, unit: DataUnit): string[] {
  const { path, step, tokens, parameters, tensors, optimizer, hosts } = checkpoint
  return pairs([
    ['checkpoint', path],
    ['step', String(step)],
    [`${unit}s`, formatCount(tokens)],
    ['parameters', `${parameters} in ${tensors.length} tensors`],
    ['shards', hosts?.join(', ')],
    ['optimizer', optimizer.length > 0 ? optimizer.join(', ') : 'no state'],
  ])
}

function recordLines(
  records: RecordsInspection,
  steps: number | undefined,
  unit: DataUnit,
  ofTokens = false,
): string[] {
  const { exchanges, staleness, validationLoss: validation, tokensPerSecond: rate, trainingShare: share } = records
  const failed = Object.entries(exchanges.failed).map(([reason, n]) => `${n} ${reason}`)
  return pairs([
    ['peer', records.peer],
    ['state', `${records.state}, ${formatDuration(records.to - records.from)} from first to last event`],
    ['step', steps === undefined ? String(records.step) : `${records.step}/${steps}`],
    ['loss', records.loss === undefined ? undefined : formatLoss(records.loss)],
    [
      'validation',
      validation &&
        formatValidation(
          Number.isFinite(validation.last) && `${formatLoss(validation.last)}, from ${formatLoss(validation.first)}`,
          records.metrics,
          ofTokens,
        ),
    ],
    ['speed', rate === undefined ? undefined : `${formatCount(rate)} ${unit}s/s`],
    ['training', share === undefined ? undefined : `${formatPercent(share)} of the time after warm-up`],
    ['exchanges', `${exchanges.ok}/${exchanges.tried} succeeded${failed.length > 0 ? ` (${failed.join(', ')})` : ''}`],
    ['staleness', exchanges.ok > 0 ? `p50 ${staleness.p50}, p95 ${staleness.p95}, max ${staleness.max}` : undefined],
    ['part', records.calls && callsText(records.calls)],
    ['traffic', `${formatBytes(records.bytesSent)} sent, ${formatBytes(records.bytesReceived)} received`],
    ['warnings', records.warnings > 0 ? `${records.warnings}, last: ${records.lastWarning}` : undefined],
    ['damaged', records.damagedLines > 0 ? `${records.damagedLines} lines of events.jsonl` : undefined],
  ])
}

/** Describes a model by its kind and settings, in one line. */
function describeModel({ kind, ...settings }: ModelConfig): string {
  const described = Object.entries(settings).filter(([key, value]) => key !== 'router' && String(value) !== '')
  const shown = (value: unknown) => (typeof value === 'object' ? JSON.stringify(value) : String(value))
  return [kind, ...described.map(([key, value]) => `${key} ${shown(value)}`)].join(', ')
}

/** Formats a model's inspection as text, without side effects. */
export function renderModel(inspection: ModelInspection, withTensors: boolean): string {
  const { path, model, vocabulary, ends, parameters, tensors } = inspection
  const lines = pairs([
    ['path', path],
    ['model', describeModel(model)],
    ['tokenizer', `${vocabulary} tokens`],
    ['ends', ends.join(' ') || undefined],
    ['parameters', `${parameters} in ${tensors.length} tensors`],
  ])
  return [...lines, ...(withTensors ? ['', ...tensorLines(tensors)] : [])].join('\n')
}

function tensorLines(tensors: readonly TensorInspection[]): string[] {
  return table(
    ['tensor', 'shape', 'parameters', 'rms'],
    tensors.map(({ name, shape, parameters, rms }) => [name, shape.join(' x '), parameters, rms.toPrecision(3)]),
  )
}

export function renderPreview(preview: InvitationPreview, invitation: Invitation): string {
  const { run, standing, secure, travels, objections, specification } = preview
  return [
    ...pairs([
      ['run', `${run} (${specification.name}), round ${specification.round ?? 1}`],
      [
        'invitation',
        standing ? 'for all rounds; these are the latest settings' : invitation.ticket ? 'for this run' : 'public',
      ],
      ['secure aggregation', secure ? 'yes' : 'no'],
      ...travels.map((text, i) => [i === 0 ? 'members receive' : '', text] as const),
      ['stays at this site', 'its files, their names and its identity key'],
      ...objections.map(text => ['not accepted', text] as const),
    ]),
    '',
    withoutControls(storedYaml(specification)).trimEnd(),
  ].join('\n')
}
