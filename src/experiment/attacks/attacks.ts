import * as z from 'zod'
import type { Batch } from '../../compute/engine/engine.ts'
import { consensusDistance, rootMeanSquare, sumOfSquares } from '../../core/vectors/vector.ts'
import type { CreateAttack } from './attack.ts'
import { idle } from './disguise.ts'

/** Claims the parameters with the opposite sign. */
const signFlip: CreateAttack = () => ({
  claim: values => {
    for (let i = 0; i < values.length; i++) values[i] = -values[i]!
  },
})

const FACTOR = 5

/** Claims the parameters times a factor. */
const scaling: CreateAttack = () => ({
  claim: values => {
    for (let i = 0; i < values.length; i++) values[i] = FACTOR * values[i]!
  },
})

/** Claims the parameters with as much normal noise as they have size. */
const noise: CreateAttack = ({ random }) => ({
  claim: values => {
    const size = rootMeanSquare(values)
    for (let i = 0; i < values.length; i++) values[i] = values[i]! + size * random.normal()
  },
})

/**
 * How far the attack moves each value, in standard deviations from the mean. The paper's attacks on few workers use 0.3
 * to 1.5.
 */
const DEVIATIONS = 1.5

/**
 * "A little is enough" (Baruch et al. 2019, arXiv:1902.06156): every value is as far from the honest peers' mean as some honest
 * ones are, all in one direction, so that no value stands out.
 */
const aLittleIsEnough: CreateAttack = ({ honest }) => ({
  claim(values, offset) {
    const peers = honest()
    for (let i = 0; i < values.length; i++) {
      const variance = peers.reduce((sum, peer) => sum + (peer[offset + i]! - values[i]!) ** 2, 0) / peers.length
      values[i] = values[i]! - DEVIATIONS * Math.sqrt(variance)
    }
  },
})

/** How far the attacker goes back, in multiples of what the honest peers have just learnt. */
const BACKWARDS = 2

/**
 * Inner-product manipulation (Xie et al. 2019, arXiv:1903.03936): undoes what the honest peers have learnt since the last time,
 * and more, so that the mean of all moves against the gradient.
 */
const innerProduct: CreateAttack = () => {
  const before = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const now = values.slice()
      const last = before.get(offset) ?? now
      for (let i = 0; i < values.length; i++) values[i] = now[i]! - (1 + BACKWARDS) * (now[i]! - last[i]!)
      before.set(offset, now)
    },
  }
}

/** Trains well on wrong labels: the highest one in place of the lowest, and so on. */
const labelFlip: CreateAttack = () => {
  let highest = 0
  const flip = ({ targets, ...inputs }: Batch): Batch => {
    if (!targets) return inputs
    for (const label of targets) highest = Math.max(highest, label)
    return { ...inputs, targets: targets.map(label => highest - label) }
  }
  return {
    train: graph => ({ ...graph, lossAndGradients: (batch, init) => graph.lossAndGradients(flip(batch), init) }),
  }
}

/** Claims for ever the parameters that the attacker offered first. */
const staleReplay: CreateAttack = () => {
  const first = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const old = first.get(offset)
      if (old) values.set(old)
      else first.set(offset, values.slice())
    },
  }
}

/** Takes part in averaging, and never computes a gradient. */
const freeRiding: CreateAttack = () => ({ train: idle })

/** Does everything as it should, but trains uphill. */
const gradientAscent: CreateAttack = () => ({
  train: (graph, gradients) => ({
    ...graph,
    lossAndGradients: async (batch, init) => {
      const loss = await graph.lossAndGradients(batch, init)
      for (let i = 0; i < gradients.length; i++) gradients[i] = -gradients[i]!
      return loss
    },
  }),
})

/**
 * How far the attackers pull from the honest peers' mean, in multiples of those peers' own distance from it. This is
 * near the edge of what they accept.
 */
const REACH = 2.5

/**
 * All attackers pull towards the parameters of the beginning, which unlearns what was learnt, and each time only as far as they
 * expect to be followed: they know the defence.
 */
const collusion: CreateAttack = ({ honest }) => {
  const beginning = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const start = beginning.get(offset) ?? values.slice()
      beginning.set(offset, start)
      const back = start.map((value, i) => value - values[i]!)
      const near = honest().map(peer => peer.subarray(offset, offset + values.length))
      const share = REACH * Math.sqrt(consensusDistance(near, values) / Math.max(sumOfSquares(back), 1e-30))
      for (let i = 0; i < values.length; i++) values[i] = values[i]! + Math.min(1, share) * back[i]!
    },
  }
}

/** The share of the run for which the attacker is a good partner. */
const PATIENCE = 0.5

/** Earns trust for half of the run, then flips the sign. */
const betrayal: CreateAttack = knowledge => {
  const { claim } = signFlip(knowledge)
  return {
    claim(values, offset) {
      if (knowledge.progress() >= PATIENCE) claim?.(values, offset)
    },
  }
}

/** Claims huge gradients that point uphill: the second moment would freeze its partners, and the first lead them astray. */
const falseMoments: CreateAttack = () => ({
  moments({ first, second }) {
    first.set(first.map(value => -1e4 * Math.sign(value)))
    second.fill(1e6)
  },
})

/** Claims to creep along, so that the others wait for it. */
const stalling: CreateAttack = () => {
  let reports = 0
  return { report: truth => ({ ...truth, progress: { done: Math.min(1, 1e-7 * reports++) } }) }
}

/** Claims to be done, so that the others skip their steps. */
const rushing: CreateAttack = () => ({ report: truth => ({ ...truth, progress: { done: 1 } }) })

/** Claims nearly all examples, for the weight that they carry. */
const falseSize: CreateAttack = () => ({ examples: 1e12 })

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
