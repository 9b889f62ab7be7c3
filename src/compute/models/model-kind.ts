import type * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { configurable } from '../../core/settings/configurable.ts'
import type { Model, SequenceModel } from './model.ts'
import type { ModelMemory } from './model-memory.ts'

/** The sizes of the data that determine a model's input and output. */
export type DataShape =
  | { kind: 'text'; vocabulary: number }
  | { kind: 'images'; shape: readonly [rows: number, columns: number, channels: number]; classes: number }

/** A frozen model that an adapter builds on. */
export interface BaseModel {
  model: SequenceModel
  memory: ModelMemory
}

export interface ModelInit {
  data: DataShape
  /** The run's seed. */
  seed: number
  /** Absolute path of the model's file on this machine, if the model is a module. */
  file: string
  /** The run's base, if it has one. */
  base?: BaseModel | undefined
  /** The tokens of `adapter.initText`. */
  initTokens?: ArrayLike<number> | undefined
}

export type ModelFactory = (init: ModelInit) => Model | Promise<Model>

/** Declares a built-in model that is trained on one kind of data. */
export function modelFor<Kind extends DataShape['kind'], Settings extends z.ZodType>(
  data: Kind,
  settings: Settings,
  create: (settings: z.output<Settings>, data: Extract<DataShape, { kind: Kind }>) => Model,
) {
  const factory = configurable(settings, given => (init: ModelInit): Model => {
    if (init.data.kind === data) return create(given, init.data as Extract<DataShape, { kind: Kind }>)
    throw new MurmurError({
      code: 'SPECIFICATION_INVALID',
      message: `Expected \`data.kind\` to be ${data} for this kind of model, got ${init.data.kind}`,
      details: { key: 'data.kind', value: init.data.kind },
    })
  })
  return Object.assign(factory, { data })
}
