import type { Arena } from '../../core/vectors/arena.ts'
import { epochSteps } from '../data/open-data.ts'
import { joinedSettings } from '../models/joined-adapter.ts'
import { hasSiteExperts } from '../models/registry.ts'
import { SiteExpert } from '../replica/site-expert.ts'
import type { OpenRun } from './open-run.ts'
import type { TrainerConfig } from './trainer-config.ts'

/**
 * Returns the configuration that a backend computes. With a pinned expert, the model is one LoRA that has the ranks of
 * both adapters.
 */
export const withExpertRank = (config: TrainerConfig): TrainerConfig =>
  hasSiteExperts(config.model) ? { ...config, model: joinedSettings(config.model) } : config

/**
 * Returns a new pinned expert, if the run gives each site one.
 * @param run a run that was opened with the configuration from `withExpertRank`
 */
export function openExpert(
  { model, layout, data }: OpenRun,
  config: TrainerConfig,
  arena: Arena,
): SiteExpert | undefined {
  if (!hasSiteExperts(config.model)) return undefined
  const { expertRate, expertDelay, skipExpertEvery } = config.model
  const own = { expertRate, expertDelay, skipExpertEvery, epochSteps: epochSteps(data, config.batch) }
  return new SiteExpert({ model, layout, arena }, { ...config, ...own })
}
