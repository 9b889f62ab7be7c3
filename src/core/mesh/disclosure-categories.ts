// The one place that decides what a site may send. test/disclosure assigns every field of every message to one of these categories, and
// writes "What travels" in docs/reference/security.md from them.

export interface Category {
  title: string
  /**
   * What differential privacy means for this category. `public`: it does not depend on the examples. `noised`: it is
   * computed from noisy gradients. `uncovered`: it travels outside the guarantee. `withheld`: it never travels.
   * `refused`: it never travels, and the feature that needs it does not run.
   */
  whenPrivate: 'public' | 'noised' | 'uncovered' | 'withheld' | 'refused'
  /** Whether the category travels only from a site that shares its metrics. */
  isMetric?: true
}

export const CATEGORIES = {
  protocol: { title: 'Identity and coordination', whenPrivate: 'public' },
  setup: { title: 'Settings and names', whenPrivate: 'uncovered' },
  model: { title: 'Model updates', whenPrivate: 'noised' },
  buffers: { title: 'Buffers and frozen weights', whenPrivate: 'uncovered' },
  size: { title: 'Amount of data', whenPrivate: 'uncovered' },
  amount: { title: 'Amount of training', whenPrivate: 'uncovered' },
  timing: { title: 'Timing and resources', whenPrivate: 'uncovered' },
  decisions: { title: 'Decisions and failures', whenPrivate: 'uncovered' },
  validation: { title: 'Validation metrics', whenPrivate: 'uncovered', isMetric: true },
  candidates: { title: 'Scores of candidate models', whenPrivate: 'withheld', isMetric: true },
  training: { title: 'Training loss and gradient norm', whenPrivate: 'withheld', isMetric: true },
  statistics: { title: 'Statistics of the data', whenPrivate: 'withheld' },
  activations: { title: 'Activations and routing', whenPrivate: 'refused' },
  files: { title: 'Data files', whenPrivate: 'refused' },
  inference: { title: 'Prompts and answers', whenPrivate: 'uncovered' },
} as const satisfies Record<string, Category>

export type CategoryName = keyof typeof CATEGORIES

export interface SiteChoices {
  /** Whether the site trains with differential privacy. */
  isPrivate: boolean
  sharesMetrics: boolean
}

/** Whether a site with these choices may send data of a category. */
export function maySend(name: CategoryName, { isPrivate, sharesMetrics }: SiteChoices): boolean {
  const { whenPrivate, isMetric }: Category = CATEGORIES[name]
  if (isPrivate && (whenPrivate === 'withheld' || whenPrivate === 'refused')) return false
  return sharesMetrics || !isMetric
}
