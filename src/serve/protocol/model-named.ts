import type { ServedModel, ServedModels } from '../served-model.ts'
import { Refusal } from './refusal.ts'

/**
 * Returns the served model with this name or alias.
 * @param name undefined for the first model
 * @throws Refusal if there is none of that name
 */
export function modelNamed(models: ServedModels, name: string | undefined): ServedModel {
  const model =
    name === undefined
      ? models.values().next().value
      : (models.get(name) ?? models.values().find(({ alias }) => alias === name))
  if (model) return model
  const known = Array.from(models.keys(), other => JSON.stringify(other)).join(', ')
  const message = `Unknown model ${JSON.stringify(name?.slice(0, 80))}: expected ${known}`
  throw new Refusal({ status: 404, code: 'model_not_found', message, param: 'model' })
}
