import { textTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { transformerOf } from '../../compute/models/registry.ts'
import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { joinerNeeds } from '../../peer/starting/joining/needs.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { RunDescription } from '../api/page-protocol.ts'
import type { SharedText } from '../api/shared-text.ts'
import { whatTravels } from './what-travels.ts'

/** Most bytes that a tab may take where the browser does not say how much memory there is: phones end those with more. */
const USUAL_MEMORY = 1 << 30

/** A tab's own bytes, and those of the engine, before it trains. */
const TAB_BYTES = 100 << 20

/**
 * Describes a run so that a person can decide whether to join, from its specification and what this browser says about
 * itself.
 * @param tokenizer the content of the run's tokenizer.json, if it has one
 */
export async function describeRun(
  specification: RunSpecification,
  text: SharedText | undefined,
  tokenizer?: Uint8Array,
): Promise<Omit<RunDescription, 'host' | 'id'>> {
  const needs = await joinerNeeds(specification, tokenizer)
  const { count = 0, fetchBytes = 0, memoryBytes = 0 } = needs.parameters ?? {}
  const textBytes = text?.documents.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0
  const activations = await activationBytes(specification, tokenizer)
  const memoryFor = (microBatches: number) => TAB_BYTES + memoryBytes + activations / microBatches
  const microBatches = fewestPieces(specification.batch, parts => memoryFor(parts) <= allowedMemory())
  const memory = memoryFor(microBatches)
  const { averaging } = specification
  return {
    name: specification.name,
    model: { kind: specification.model.kind, parameters: count },
    text: text !== undefined,
    modelBytes: fetchBytes,
    textBytes,
    memoryBytes: memory,
    microBatches,
    mostHourlyBytes: 'budget' in averaging && averaging.budget ? 1e6 * averaging.budget : undefined,
    travels: whatTravels(),
    obstacle: obstacleOf(specification) ?? memoryObstacle(memory),
  }
}

/** The smallest number of equal parts of a batch that fit; one for each example if none do. */
function fewestPieces(batch: number, fits: (parts: number) => boolean): number {
  for (let parts = 1; parts < batch; parts++) if (batch % parts === 0 && fits(parts)) return parts
  return batch
}

/** Says why no page can take part in a run, or returns undefined if pages can. */
export function obstacleOf(specification: RunSpecification): string | undefined {
  return conflictsOf({ ...runFeatures(specification), browser: true })[0]?.message
}

function memoryObstacle(needed: number): string | undefined {
  const allowed = allowedMemory()
  if (needed <= allowed) return undefined
  return `This model needs ${gigabytes(needed)} of memory, and this browser gives a page about ${gigabytes(allowed)}.`
}

function allowedMemory(): number {
  const { deviceMemory } = navigator as { deviceMemory?: number } // GiB, in Chromium and on secure pages alone
  return deviceMemory === undefined ? USUAL_MEMORY : (deviceMemory * 2 ** 30) / 2
}

const gigabytes = (bytes: number) => `${(bytes / 1e9).toFixed(1)} GB`

/** What a transformer keeps of a batch until its gradients are known: see Korthikanti et al. 2022, arXiv:2205.05198, equation 1. */
async function activationBytes(
  { model, batch, data }: RunSpecification,
  tokenizerContent: Uint8Array | undefined,
): Promise<number> {
  const transformer = transformerOf(model)
  if (!transformer || data.kind !== 'text') return 0
  const { layers, width, heads, context } = transformer
  const { vocabulary } = await textTokenizer(data.tokenizer, { directory: '', tokenizerContent })
  const layer = 17 * width + 2.5 * heads * context
  return 4 * batch * context * (layers * layer + 3 * vocabulary)
}
