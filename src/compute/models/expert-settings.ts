import * as z from 'zod'
import { count, keyDocumentation } from '../../core/settings/setting.ts'
import { MOST_EXPERTS } from '../data/routing/router.ts'

// The settings of a mixture of experts, which dense models lack.

const routes = ['sequence', 'token'] as const

const TOKEN = 'route: token'

/** The default of `copyShare` without feedback, the best of four values on one seed: docs/internals/decisions/measured-defaults.md. */
const COPY_SHARE = 0.75

/** The `shared` of a new run: docs/internals/decisions/measured-defaults.md#experts. A model without the key has no shared units. */
export const SHARED_UNITS = 0.5

/**
 * Returns the default of `copyShare`. With feedback, an expert also learns from the tokens that pass its copies, so
 * preferring a peer's own experts would only raise the loss.
 */
export const defaultCopyShare = ({ feedback }: ExpertSettings): number => (feedback ? 1 : COPY_SHARE)

export const expertSettings = {
  experts: z.int().min(2).max(MOST_EXPERTS).optional().register(keyDocumentation, {
    description:
      'Number of experts in each feed-forward layer; each peer trains some of them. If left out, the model is dense.',
    unit: 'experts',
  }),
  route: z.enum(routes).optional().register(keyDocumentation, {
    description:
      '`sequence`: the first tokens of a sequence decide which expert it belongs to, and a peer holds only its own experts. `token`: every layer chooses for every token, and a peer holds copies of all experts.',
    default: routes[0],
    only: 'experts',
    source: 'Douillard et al. 2024, arXiv:2403.10616; Fedus et al. 2021, arXiv:2101.03961',
  }),
  router: z
    .string()
    .regex(/^([0-9a-f]{64})?$/)
    .optional()
    .register(keyDocumentation, {
      description: 'SHA-256 of the router, which the first peer makes from its text. Filled in by murmur.',
      default: '',
      only: 'route: sequence',
      form: '64 hexadecimal digits',
    }),
  shared: z.number().min(0).max(0.9).optional().register(keyDocumentation, {
    description:
      'Fraction of the feed-forward units that form a shared expert, which sees every token and which all peers train. Each routed expert has the remaining size. 0: none.',
    default: SHARED_UNITS,
    only: TOKEN,
    source: 'Dai et al. 2024, arXiv:2401.06066',
  }),
  topK: count(MOST_EXPERTS).optional().register(keyDocumentation, {
    description: 'Experts that each token is routed to in each layer.',
    unit: 'experts',
    default: 1,
    only: TOKEN,
    source: 'Fedus et al. 2021, arXiv:2101.03961',
  }),
  capacity: z.number().min(0.1).max(MOST_EXPERTS).optional().register(keyDocumentation, {
    description:
      'Capacity factor in training: the tokens that an expert accepts, relative to an even split. Overflowing tokens skip the experts. Higher values are slower.',
    default: 1.25,
    only: TOKEN,
    source: 'Fedus et al. 2021, arXiv:2101.03961',
  }),
  copyEvery: z.int().min(0).max(1_000_000_000).optional().register(keyDocumentation, {
    description:
      "Interval at which a peer refreshes its read-only copies of other peers' experts, at about one bit per value. 0: all peers train and average all experts.",
    unit: 'local steps',
    default: 25,
    only: TOKEN,
    source: 'SPES, arXiv:2602.11543',
  }),
  copyShare: z.number().min(0.1).max(1).optional().register(keyDocumentation, {
    description:
      "Tokens routed to copies in training, relative to an even split; the rest go to the peer's own experts. 1 leaves routing unbiased. Without `feedback` the default is 0.75.",
    default: 1,
    only: TOKEN,
  }),
  feedback: z.boolean().optional().register(keyDocumentation, {
    description:
      "Sends the gradients of expert copies to the experts' hosts, which doubles the copy traffic. Without it, an expert learns only from its hosts' tokens. Off with `copyEvery: 0` or SGD.",
    default: true,
    only: TOKEN,
  }),
}

export interface ExpertSettings {
  experts?: number | undefined
  route?: (typeof routes)[number] | undefined
  router?: string | undefined
  shared?: number | undefined
  topK?: number | undefined
  capacity?: number | undefined
  copyEvery?: number | undefined
  copyShare?: number | undefined
  feedback?: boolean | undefined
}

/**
 * Fills in the constant defaults of a model with experts. Those of `shared`, `feedback` and `copyShare` are in the
 * run's table of defaults.
 */
export function withRoute<T extends ExpertSettings>(given: T): T {
  if (given.experts === undefined) return given
  const model = { ...given }
  const { route = 'sequence', router = '', topK = 1, capacity = 1.25, copyEvery = 25 } = model
  if (route === 'sequence' && !model.feedback) delete model.feedback
  return route === 'sequence' ? { ...model, route, router } : { ...model, route, topK, capacity, copyEvery }
}

export function rejectRoute(model: ExpertSettings, context: z.RefinementCtx): void {
  const { experts, route = 'sequence', router, shared, topK, capacity, copyEvery, copyShare } = model
  const feedback = model.feedback || undefined
  const forTokens = { shared, topK, capacity, copyEvery, copyShare, feedback }
  const refuse = (key: string, value: unknown, message: string) =>
    context.addIssue({ code: 'custom', path: [key], message, params: { value } })
  const refuseAll = (keys: Readonly<Record<string, unknown>>, message: string) => {
    for (const [key, value] of Object.entries(keys)) if (value !== undefined) refuse(key, value, message)
  }
  if (experts === undefined) {
    refuseAll({ route: model.route, router, ...forTokens }, 'left out, as the model has no `experts`')
  } else if (route === 'sequence') refuseAll(forTokens, 'left out, as it needs `route: token`')
  else {
    refuseAll({ router }, 'left out, as it needs `route: sequence`')
    if (copyEvery === 0) refuseAll({ copyShare, feedback }, 'left out, as there are no copies with `copyEvery: 0`')
    if (topK !== undefined && topK > experts) refuse('topK', topK, `at most \`experts\`, ${experts}`)
  }
}
