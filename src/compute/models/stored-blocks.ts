/** What is needed here of a `ModelOutline`. */
interface Outline {
  vocabulary: number
  layers: readonly { name: string; block: string; shape: readonly number[] }[]
}

/** What is needed here of a `TransformersModel`. */
export interface ModelFiles {
  config: Readonly<Record<string, unknown>>
  tensors: Readonly<Record<string, { shape: readonly number[] }>>
}

/** The names of the stored tensors of an architecture that only transformers knows. */
export interface StoredBlocks {
  /** The names of each block's tensors. */
  blocks: string[][]
  /** The names of the tensors outside the blocks, such as the embedding and the head. */
  ends: string[]
}

/** Splits `model.layers.3.mlp.up_proj.weight` into the list, the index and the rest. */
const IN_LIST = /^(.*?\.)(\d+)\.(.*)/

/**
 * Sorts tensors into blocks. Files may call the list of blocks otherwise than the model does, and may have further lists, such as a
 * vision tower's. The list of blocks is the one in which most weights have the names and shapes of the model's linear layers, or else
 * the largest. Runs pin shards that are cut by this rule, so it must stay the same.
 */
export function storedBlocks({ layers }: Outline, { tensors }: ModelFiles): StoredBlocks {
  const linear = new Set(layers.map(({ name, shape }) => `${IN_LIST.exec(name)?.slice(2)}.weight ${shape}`))
  const lists = new Map<string, { known: number; all: number }>()
  const placed = Object.entries(tensors).map(([name, { shape }]) => {
    const [, list, index, rest] = IN_LIST.exec(name) ?? []
    const size = shape.reduce((product, each) => product * each, 1)
    const { known = 0, all = 0 } = lists.get(list!) ?? {}
    if (list) lists.set(list, { known: known + (linear.has(`${index},${rest} ${shape}`) ? size : 0), all: all + size })
    return { name, list, index: Number(index) }
  })
  const [own] = [...lists].sort(([, a], [, b]) => b.known - a.known || b.all - a.all)[0] ?? []
  const found: StoredBlocks = { blocks: Array.from(new Set(layers.map(({ block }) => block)), () => []), ends: [] }
  for (const { name, list, index } of placed) ((list === own && found.blocks[index]) || found.ends).push(name)
  return found
}

/**
 * Returns the number of values that pass between two blocks for each token. The Python worker confirms it before a run
 * in stages begins.
 */
export function streamWidth({ vocabulary }: Outline, { config, tensors }: ModelFiles): number {
  // Models with hyper-connections pass on `hc_mult` streams.
  const { hidden_size: width, hc_mult: streams = 1 } = { ...config, ...(config.text_config as typeof config) }
  const table = Object.values(tensors).find(({ shape }) => shape.length === 2 && shape[0] === vocabulary)
  return Number(width ?? table?.shape[1]) * Number(streams)
}
