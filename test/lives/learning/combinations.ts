// The combinations of features under which real models are trained. The product's own rules say which are allowed.
import { ALGORITHM_NAMES, traitsOf } from '../../../src/core/combinations/algorithms.ts'
import { conflictsOf } from '../../../src/core/combinations/conflicts.ts'
import type { Feature, Features } from '../../../src/core/combinations/features.ts'
import { random } from '../../../src/core/math/random.ts'

const DIMENSIONS = {
  // `none` promises no common model, and `module` is the user's own code.
  algorithm: ALGORITHM_NAMES.filter(name => name !== 'none' && name !== 'module'),
  layout: ['whole', 'stages', 'slices', 'experts', 'copies'],
  masks: [false, true],
  weights: ['equal', 'examples'],
  trainer: ['built-in', 'loop'],
  trouble: ['slow', 'sleeping', 'late', 'restarted'],
} as const

export type Combination = { [Key in keyof typeof DIMENSIONS]: (typeof DIMENSIONS)[Key][number] }

/** Features that change only what one peer computes or encodes. A test demands that every other feature is drawn. */
export const NOT_DRAWN: readonly Feature[] = [
  ...(['lora', 'promptTuning', 'examples', 'teacher', 'quantization', 'module', 'statistics', 'feedback'] as const),
  ...(['sgd', 'privacy', 'mixed', 'microBatches', 'cpuShare', 'siteExperts'] as const),
  ...(['browser', 'webgpu', 'cuda', 'tensorflow', 'javascript', 'pytorch'] as const),
]

/** Weighted all-reduce runs with PowerSGD here, so that this feature is drawn too. */
export const averagingOf = ({ algorithm, masks, weights }: Combination) => ({
  algorithm,
  ...(masks && { secure: true }),
  ...(algorithm === 'all-reduce' && weights === 'examples' && { compressor: 'powersgd' }),
})

export function featuresOf(combination: Combination): Features {
  const [{ layout, masks, trainer }, averaging] = [combination, averagingOf(combination)]
  const ofLayout = {
    whole: { classifier: true, images: true },
    stages: { stages: true, builtInStages: true, denseStages: true },
    slices: { slices: true },
    experts: { experts: true },
    copies: { mixture: true, copies: true, someExperts: true },
  }
  return {
    ...ofLayout[layout],
    cpu: true,
    secure: masks,
    external: trainer === 'loop',
    powerSgd: 'compressor' in averaging,
    wholeAveraging: !traitsOf(averaging).shardwise,
    gradientAveraging: traitsOf(averaging).gradients === true,
  }
}

function isAllowed(combination: Combination): boolean {
  const { algorithm, masks, weights, trainer, layout } = combination
  if (masks && !traitsOf({ algorithm }).secure) return false
  if (weights === 'examples' && !traitsOf(averagingOf(combination)).weights) return false
  // A loop brings its own model, so it cannot ask for experts.
  return (trainer === 'built-in' || layout === 'whole') && conflictsOf(featuresOf(combination)).length === 0
}

export const ALLOWED = Object.entries(DIMENSIONS)
  .reduce(
    (partial, [key, values]) => partial.flatMap(each => values.map(value => ({ ...each, [key]: value }))),
    [{} as Combination],
  )
  .filter(isAllowed)

export function pairsOf(combination: Combination): string[] {
  const choices = Object.entries(combination).map(entry => entry.join('='))
  return choices.flatMap((first, i) => choices.slice(i + 1).map(second => `${first} ${second}`))
}

export const titleOf = ({ algorithm, layout, masks, weights, trainer, trouble }: Combination): string =>
  `${algorithm} ${layout} ${masks ? 'masked' : 'unmasked'} ${weights} ${trainer} ${trouble}`

/** Few combinations that hold every allowed pair of choices. @param required titles of those to begin with */
export function coverPairs(seed: number, required: readonly string[] = []): Combination[] {
  const candidates = random(`pairs ${seed}`).shuffle([...ALLOWED])
  const chosen = required.map(title => ALLOWED.find(each => titleOf(each) === title)!)
  for (;;) {
    const covered = new Set(chosen.flatMap(pairsOf))
    const gains = candidates.map(each => pairsOf(each).filter(pair => !covered.has(pair)).length)
    if (Math.max(...gains) === 0) return chosen
    chosen.push(candidates[gains.indexOf(Math.max(...gains))]!)
  }
}
