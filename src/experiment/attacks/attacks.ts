import * as z from 'zod'
import { aLittleIsEnough } from './a-little-is-enough.ts'
import type { CreateAttack } from './attack.ts'
import { betrayal } from './betrayal.ts'
import { collusion } from './collusion.ts'
import { falseMoments, falseSize, rushing, stalling } from './false-claims.ts'
import { freeRiding } from './free-riding.ts'
import { gradientAscent } from './gradient-ascent.ts'
import { innerProduct } from './inner-product.ts'
import { labelFlip } from './label-flip.ts'
import { noise } from './noise.ts'
import { scaling } from './scaling.ts'
import { signFlip } from './sign-flip.ts'
import { staleReplay } from './stale-replay.ts'

/** Every attack, by its name in an experiment. */
export const attacks = {
  'sign-flip': signFlip,
  scaling,
  noise,
  'a-little-is-enough': aLittleIsEnough,
  'inner-product': innerProduct,
  'label-flip': labelFlip,
  'stale-replay': staleReplay,
  'free-riding': freeRiding,
  'gradient-ascent': gradientAscent,
  collusion,
  betrayal,
  'false-moments': falseMoments,
  'false-size': falseSize,
  stalling,
  rushing,
} satisfies Record<string, CreateAttack>

export const attackSchema = z.strictObject({
  kind: z.enum(Object.keys(attacks) as (keyof typeof attacks)[]),
  /** How many of the peers attack: the last ones. */
  attackers: z.int().min(1).max(65_535),
})

export type AttackInit = z.output<typeof attackSchema>
