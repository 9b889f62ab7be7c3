import { keyTree } from '../../src/core/settings/key-tree.ts'
import { createAverager } from '../../src/exchange/algorithms/registry.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import { mixedTextFile } from '../support/mixed-text.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'

/** Four peers of a short run. */
export interface Scene {
  name: string
  specification: RunSpecification
  /** Further honest peers. @default none */
  more?: readonly string[]
  /** How peers share the model; undefined if each has and trains all of it. */
  form?: keyof typeof forms
  /** The expert, stage or slice of each peer, where there are some. */
  parts?: readonly number[]
}

const STEPS = 40
const model = { layers: 1, width: 8, heads: 1, context: 16 }

/** Virtual time cannot follow a stage whose backward passes wait for an update in several computations. */
const optimizer = { kind: 'adamw', learningRate: 0.01 }

/** The forms that a model can take among peers, with settings under which all that belongs to them happens in a short run. */
const forms = {
  experts: { changes: { model: { ...model, context: 48, experts: 2 }, shards: 1 }, parts: [0, 0, 0, 1] },
  mixture: {
    changes: { model: { ...model, experts: 2, route: 'token', copyEvery: 4, feedback: true } },
    parts: [0, 0, 1, 1],
  },
  stages: { changes: { stages: 2, shards: 1, optimizer }, parts: [0, 1, 0, 1] },
  slices: { changes: { slices: 2, shards: 1, optimizer, model: { ...model, heads: 2 } }, parts: [0, 1, 0, 1] },
}

/** Every averaging algorithm and every form of a model. */
export function scenes(folder: string): Scene[] {
  const text = mixedTextFile(folder)
  const of = (changes: object) =>
    tinySpecification(text, {
      model,
      data: { paths: [text], partitions: 4 },
      steps: STEPS,
      heartbeat: { interval: 0.2, timeout: 2 },
      // Sites then score candidates for the best model while they are attacked.
      evaluation: { every: 6, batches: 1 },
      ...changes,
    })
  const averaging = algorithms().map(algorithm => ({
    name: algorithm,
    specification: of({ averaging: algorithm === 'none' ? { algorithm } : { algorithm, every: 2 } }),
  }))
  const formed = (Object.keys(forms) as (keyof typeof forms)[]).map(form => ({
    name: form,
    form,
    parts: forms[form].parts,
    specification: of({ averaging: { every: 2 }, ...forms[form].changes }),
  }))
  const secure = {
    name: 'secure',
    more: ['e', 'f'],
    specification: of({ averaging: { algorithm: 'all-reduce', secure: true, every: 10 }, sites: {} }),
  }
  return [...averaging, ...formed, secure, { name: 'sites', specification: of({ averaging: { every: 2 }, sites: {} }) }]
}

const algorithms = () =>
  keyTree(createAverager.settings)
    .variants.map(({ discriminator }) => discriminator!.value)
    .filter(name => name !== 'module') // it has no messages of its own
