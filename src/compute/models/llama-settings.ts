import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { llamaVariations, obstacleToPruning } from './llama-variations.ts'
import { headSizeOf, prunedSetting, rejectHeads, rejectPruned, transformerSettings } from './transformer-settings.ts'

const keys = settings(
  {
    description: 'A decoder-only transformer over text, with the architecture of most open language models.',
    source: 'Touvron et al. 2023, arXiv:2302.13971',
  },
  {
    ...transformerSettings,
    keyValueHeads: count(1024).default(2).register(keyDocumentation, {
      description: 'Key-value heads for grouped-query attention; `heads` must be divisible by it.',
      unit: 'heads',
      source: 'Ainslie et al. 2023, arXiv:2305.13245',
    }),
    inner: count(262_144).default(384).register(keyDocumentation, {
      description: 'Intermediate size of the gated feed-forward layer; by default three times `width`.',
      unit: 'units',
      source: 'Shazeer 2020, arXiv:2002.05202',
    }),
    rotaryBase: z.number().min(1).max(1e12).default(10_000).register(keyDocumentation, {
      description: 'RoPE base frequency (`rope_theta`); larger for long contexts.',
      source: 'Su et al. 2021, arXiv:2104.09864',
    }),
    epsilon: z.number().min(1e-12).max(0.1).default(1e-5).register(keyDocumentation, {
      description: 'Epsilon of RMSNorm.',
    }),
    tied: z.boolean().default(true).register(keyDocumentation, {
      description: 'Ties the output head to the token embedding.',
      source: 'Press & Wolf 2017, arXiv:1608.05859',
    }),
    ...llamaVariations,
    ...prunedSetting,
  },
)

export type LlamaSettings = z.output<typeof keys>

export const llamaSettings = keys.superRefine(rejectPruned).superRefine((model, context) => {
  if (model.headSize === undefined) rejectHeads(model, context)
  for (const [key, message] of [...headProblems(model), ...variationProblems(model)]) {
    context.addIssue({ code: 'custom', path: [key], message, params: { value: model[key] } })
  }
})

type Problems = Generator<[key: keyof LlamaSettings, expected: string]>

function* headProblems(model: LlamaSettings): Problems {
  const size = headSizeOf(model)
  const { heads, keyValueHeads, headSize, rotarySize, rotaryScaling } = model
  const inPairs = 'as RoPE rotates pairs of dimensions'
  if (heads % keyValueHeads !== 0) yield ['heads', `divisible by \`keyValueHeads\`, ${keyValueHeads}`]
  if (size % 2 === 1)
    yield headSize ? ['headSize', `even, ${inPairs}`] : ['width', `an even multiple of \`heads\`, ${heads}, ${inPairs}`]
  if (rotarySize && (rotarySize % 2 === 1 || rotarySize > size)) yield ['rotarySize', `even and at most ${size}`]
  if (rotaryScaling?.type !== 'longrope') return
  const { short, long, originalContext } = rotaryScaling
  const pairs = (rotarySize ?? size) / 2
  if (short.length !== pairs || long.length !== pairs)
    yield ['rotaryScaling', `a scaling with ${pairs} factors in each list`]
  // Beyond the original context, longrope rotates all positions differently, which would invalidate the KV cache in the
  // middle of a text.
  if (model.context > originalContext) yield ['context', `at most ${originalContext}, the original context of longrope`]
}

function* variationProblems(model: LlamaSettings): Problems {
  for (const key of ['globalLayers', 'nopeLayers'] as const) {
    if (model[key]?.some(layer => layer >= model.layers)) yield [key, `a list of blocks below ${model.layers}`]
  }
  for (const key of ['globalLayers', 'windowRotaryBase'] as const) {
    if (model[key] && !model.window) yield [key, 'left out, as the model has no `window`']
  }
  const obstacle = model.pruned && obstacleToPruning(model)
  if (obstacle) yield ['pruned', `left out, as the model has \`${obstacle}\``]
}
