import * as z from 'zod'
import { isExpert } from '../../../core/expert-layout.ts'
import type { ParameterLayout, Shard } from '../../../core/layout.ts'
import { shardDigest } from '../../starting/joining/state-protocol.ts'

/** The fields by which a message names an expert. */
export const subject = {
  run: z.string().max(128),
  shard: z.string().max(64),
  /** The `shardDigest`. */
  layout: z.string().regex(/^[0-9a-f]{64}$/),
}

type Subject = Record<keyof typeof subject, string>

/** Translates between the experts of a model and their names in messages. */
export class ExpertSubjects {
  /** Values of the longest expert. */
  readonly longest: number
  readonly #experts: ReadonlyMap<string, { shard: Shard; subject: Subject }>

  /** @param layout of the whole vector */
  constructor({ run, layout }: { run: string; layout: ParameterLayout }) {
    const experts = layout.shards.filter(({ name }) => isExpert(name))
    const subjectOf = (shard: Shard) => ({ run, shard: shard.name, layout: shardDigest(layout, shard) })
    this.#experts = new Map(experts.map(shard => [shard.name, { shard, subject: subjectOf(shard) }]))
    this.longest = Math.max(...experts.map(({ length }) => length))
  }

  /** @param expert one of this model */
  named(expert: string): { shard: Shard; subject: Subject } {
    return this.#experts.get(expert)!
  }

  /** Undefined for an expert of another run or model. */
  find({ run, shard, layout }: Subject): Shard | undefined {
    const known = this.#experts.get(shard)
    return known?.subject.run === run && known.subject.layout === layout ? known.shard : undefined
  }
}
