import * as z from 'zod'
import type { ParameterLayout, Shard } from '../../../core/model/layout.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import { shardDigest } from '../../transfer/state-protocol.ts'

/** The fields by which a message names an expert. */
export const subject = {
  run: z.string().max(128),
  shard: z.string().max(64),
  /** The expert's `shardDigest`, which shows that both peers lay it out alike. */
  layout: z.string().regex(/^[0-9a-f]{64}$/),
}

type Subject = Record<keyof typeof subject, string>

/** Translates between the experts of a model and their names in messages. */
export class ExpertSubjects {
  /** The number of values in the longest expert. */
  readonly longest: number
  readonly #experts: ReadonlyMap<string, { shard: Shard; subject: Subject }>

  /** Takes the run's id, and the layout of the whole parameter vector. */
  constructor({ run, layout }: { run: string; layout: ParameterLayout }) {
    const experts = layout.shards.filter(({ name }) => isExpert(name))
    const subjectOf = (shard: Shard) => ({ run, shard: shard.name, layout: shardDigest(layout, shard) })
    this.#experts = new Map(experts.map(shard => [shard.name, { shard, subject: subjectOf(shard) }]))
    this.longest = Math.max(...experts.map(({ length }) => length))
  }

  /** Returns an expert's shard, and the fields that name it in a message. The expert must be one of this model. */
  named(expert: string): { shard: Shard; subject: Subject } {
    return this.#experts.get(expert)!
  }

  /** Returns the shard that a message names; undefined for an expert of another run or model. */
  find({ run, shard, layout }: Subject): Shard | undefined {
    const known = this.#experts.get(shard)
    return known?.subject.run === run && known.subject.layout === layout ? known.shard : undefined
  }
}
