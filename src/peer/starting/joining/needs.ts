import { textTokenizer } from '../../../compute/data/tokenizers/open-tokenizer.ts'
import { createModel, transformerOf } from '../../../compute/models/registry.ts'
import { cutSlices } from '../../../compute/models/slices.ts'
import { cutStages } from '../../../compute/models/stages.ts'
import { optimizerState } from '../../../compute/optim/registry.ts'
import { layoutParameters, type ParameterLayout } from '../../../core/model/layout.ts'
import type { Division } from '../../../core/model/shard-layout.ts'
import { dataFiles } from '../../../run/specification/data-files.ts'
import { divisionOf } from '../../../run/specification/division.ts'
import { frozenModels } from '../../../run/specification/frozen-models.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/** What a run asks of a peer that joins, known before it starts. */
export interface JoinerNeeds {
  data: {
    kind: RunSpecification['data']['kind']
    /** How text is cut into tokens. */
    tokenizer?: string
    /** The files that the run names, of which the joiner needs its own. Empty if the text ships with murmur. */
    files: readonly string[]
  }
  model: {
    kind: RunSpecification['model']['kind']
    /** The file of a custom model, of which the joiner needs a copy. */
    file?: string
    /** Whether the joiner trains a stage or a slice. Undefined if it trains the whole model. */
    part?: Division['kind']
  }
  /** The files of frozen models, such as a base or a teacher, which the swarm sends to those that lack them. */
  models: readonly { key: string; file: string; bytes: number }[]
  /** The size of the model, or of its largest stage or slice. Undefined where the size follows from files. */
  parameters?: {
    count: number
    /** The bytes to fetch from the swarm. */
    fetchBytes: number
    /** The bytes for parameters, gradients and optimizer state. Activations come on top. */
    memoryBytes: number
  }
}

/**
 * Returns what a run needs from a joiner's machine, so that its user can be told before anything is downloaded.
 * @param tokenizer the content of the run's tokenizer.json, if it has one and it is here already
 */
export async function joinerNeeds(specification: RunSpecification, tokenizer?: Uint8Array): Promise<JoinerNeeds> {
  const { data, model } = specification
  return {
    data: {
      kind: data.kind,
      tokenizer: data.kind === 'text' ? data.tokenizer.kind : undefined,
      files: dataFiles(specification),
    },
    model: {
      kind: model.kind,
      file: model.kind === 'module' ? model.module : undefined,
      part: divisionOf(specification)?.kind,
    },
    models: frozenModels(specification).map(({ key, file: { file, bytes } }) => ({ key, file, bytes })),
    parameters: await parameterNeeds(specification, tokenizer),
  }
}

async function parameterNeeds(
  specification: RunSpecification,
  tokenizerContent: Uint8Array | undefined,
): Promise<JoinerNeeds['parameters']> {
  const { data, model, optimizer, seed } = specification
  if (!transformerOf(model) || data.kind !== 'text') return undefined
  if (data.tokenizer.kind === 'file' && !tokenizerContent) return undefined
  const { vocabulary } = await textTokenizer(data.tokenizer, { directory: '', tokenizerContent })
  const whole = await createModel(model)({ data: { kind: 'text', vocabulary }, seed, file: '' })
  const division = divisionOf(specification)
  const parts = division ? (division.kind === 'stage' ? cutStages : cutSlices)(whole, division.count) : [whole]
  const [layout] = parts.map(({ parameters }) => layoutParameters(parameters)).toSorted((a, b) => b.length - a.length)
  const vectors = [layout!, layout!, ...Object.values(optimizerState(optimizer, layout!))]
  const bytesOf = ({ length }: ParameterLayout) => length * Float32Array.BYTES_PER_ELEMENT
  return {
    count: layout!.length,
    fetchBytes: bytesOf(layout!),
    memoryBytes: vectors.reduce((sum, vector) => sum + bytesOf(vector), 0),
  }
}
