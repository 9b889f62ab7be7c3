import {
  COLUMNS,
  type Comparison,
  comparisonTables,
  type Difference,
  differencesOf,
  LEAST_PAIRS,
  type Metric,
  type Scores,
} from './comparison.ts'

/** The four models, called arms, that `murmur compare` scores to tell a site whether joining a run paid. */
export const ARMS = ['base', 'alone', 'together', 'personal'] as const

export type Arm = (typeof ARMS)[number]

export function armLegend({ aloneStart }: Pick<ArmComparison, 'aloneStart'>): string {
  const alone = aloneStart ? `began with ${aloneStart}, and went on with` : 'is trained on'
  return `Alone ${alone} this site's data only. Together is the run's result, and personal is that, tuned briefly on this site's data.`
}

const PAIRS = [
  ['together', 'base'],
  ['together', 'alone'],
  ['personal', 'alone'],
  ['personal', 'together'],
] as const

const EXPERT_ADVICE =
  'If the sites answer alike prompts differently, one adapter cannot serve them all: train with `--set adapter.expert=true`, which gives each site an expert of its own.'

/**
 * The smallest difference in loss that counts, in nats. Two models that are both always right still differ in their
 * loss.
 */
const LEAST_LOSS = 0.02

/** The `--json` object of `murmur compare`. It holds no example text and no path. */
export interface ArmComparison extends Omit<Comparison, 'samples'> {
  site: string
  /** Whether the examples are windows of documents, which have no answers to match. */
  documents?: boolean | undefined
  /** Whether the run gave each site an expert. */
  hasExpert?: boolean | undefined
  /** What `alone` began with, such as "the model of round 1"; undefined for the base. */
  aloneStart?: string | undefined
  /** The score of `arm` minus that of `model`. */
  differences: (Difference & { arm: Arm })[]
  /** The arm to use; null with too few examples. */
  recommended: Arm | null
  advice: string
  notes: string[]
}

/** Compares the arms' scores example by example, and recommends one. */
export function compareArms(
  scores: Record<Arm, Scores>,
  about: Pick<ArmComparison, 'site' | 'skipped' | 'notes' | 'documents' | 'hasExpert' | 'aloneStart'>,
): ArmComparison {
  const { examples, generated } = scores.together
  const { recommended, advice: verdict } = advise(scores)
  const scope =
    about.aloneStart &&
    recommended &&
    ` This judges only the training since ${about.aloneStart}, with which "alone" began.`
  const advice = `${verdict}${scope || ''}`
  const needsExpert = !about.hasExpert && recommended !== null && lead(scores.alone, scores.together)
  return {
    ...about,
    examples,
    generated,
    models: ARMS.map(model => {
      const { loss, metrics, weights } = scores[model]
      return { model, validationLoss: loss, metrics, weights }
    }),
    differences: PAIRS.flatMap(([arm, other]) =>
      differencesOf(scores[arm], scores[other], other).map(each => ({ arm, ...each })),
    ),
    recommended,
    advice: needsExpert ? `${advice} ${EXPERT_ADVICE}` : advice,
  }
}

/**
 * Returns the name of the score in which `ours` is clearly better, or undefined if there is none. The answers decide;
 * the loss counts only if they do not point the other way.
 */
function lead(ours: Scores, theirs: Scores): string | undefined {
  const differences = differencesOf(ours, theirs, '')
  const of = (metric: Metric): Difference => differences.find(each => each.metric === metric)!
  const answers = of((ours.generated ?? 0) >= LEAST_PAIRS ? 'chrF' : 'exactMatch')
  const loss = of('validationLoss')
  if (answers.low! > 0) return COLUMNS[answers.metric].title
  return answers.mean >= 0 && loss.high! < 0 && loss.mean < -LEAST_LOSS ? 'loss only' : undefined
}

function advise(scores: Record<Arm, Scores>): Pick<ArmComparison, 'recommended' | 'advice'> {
  const { base, alone, together, personal } = scores
  if (together.examples < LEAST_PAIRS)
    return {
      recommended: null,
      advice: `Too few examples to tell whether joining paid: pass ${LEAST_PAIRS} or more new ones with --data.`,
    }
  const joint = lead(personal, together) ? 'personal' : 'together'
  const gain = lead(scores[joint], alone)
  const cost = lead(alone, scores[joint])
  const harm = lead(base, cost ? alone : scores[joint])
  if (harm)
    return { recommended: 'base', advice: `Fine-tuning did not pay: keep the base, which is better in ${harm}.` }
  if (cost)
    return {
      recommended: 'alone',
      advice: `Joining did not pay on this site's data: use "alone", which beats "${joint}" in ${cost}.`,
    }
  const doubt = lead(alone, together)
    ? ' But it made more steps, and "together" is worse: try training alone for longer.'
    : ''
  if (gain)
    return { recommended: joint, advice: `Joining paid: use "${joint}", which beats "alone" in ${gain}.${doubt}` }
  if (lead(alone, together))
    return {
      recommended: joint,
      advice: `Joining brought no clear gain on this site's data: "together" is worse than "alone", and "personal" only catches up.`,
    }
  return {
    recommended: joint,
    advice: `Joining brought no clear gain on this site's data: "${joint}" and "alone" cannot be told apart, but "${joint}" has also learned from the other sites.`,
  }
}

/** Returns the tables of scores and differences, which the terminal and the report share. */
export function armTables(arms: ArmComparison): ReturnType<typeof comparisonTables> {
  const differences = arms.differences
    .filter(({ metric }) => metric !== 'ended')
    .map(each => ({ ...each, model: `${each.arm} - ${each.model}` }))
  const [scores, paired] = comparisonTables({ ...arms, differences }, !arms.documents)
  return [
    scores!,
    { ...paired!, heading: 'Differences, example by example:', titles: paired!.titles.with(0, 'models') },
  ]
}
