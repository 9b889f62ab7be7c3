import { readFile } from 'node:fs/promises'
import { basename, resolve } from 'node:path'
import { type Document, isPair, isScalar, parseDocument, visit } from 'yaml'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import { failedTo } from '../../core/files/storage.ts'
import type { Experiment } from './experiment.ts'

// A report's folder holds what repeats its experiment without a flag: the user's file with the settings and seeds that
// were run, and a copy of each averaging rule, which its author will go on editing.

/** A rule's path within the report's folder, and its bytes. */
interface RuleCopy {
  path: string
  content: Uint8Array
}

/** Copies by the absolute path of their original. */
export type RuleCopies = ReadonlyMap<string, RuleCopy>

const FORMAT = { lineWidth: 0, flowCollectionPadding: false }

/** @throws MurmurError `STORAGE_FAILED` */
export async function readRules({ treatments, others = [] }: Experiment): Promise<RuleCopies> {
  const rules = [...treatments, ...others].flatMap(({ candidates }) => candidates.flatMap(({ rule }) => rule ?? []))
  const copies = new Map<string, RuleCopy>()
  for (const rule of new Set(rules)) {
    const content = await readFile(rule).catch(failedTo('read', rule))
    // The file's name is part of a run's settings, so a folder tells rules of one name apart.
    copies.set(rule, { path: `rules/${sha256Of(content).slice(0, 8)}/${basename(rule)}`, content })
  }
  return copies
}

/** Returns the text of `specification.yaml`. @param reported the seeds of the cells in the report */
export function savedText(experiment: Experiment, rules: RuleCopies, reported: readonly number[]): string {
  const { text, overrides, folder, ruleFolder, seeds, otherSeeds = [] } = experiment
  const withCopies = (document: Document): boolean => {
    let hasRule = false
    visit(document, {
      Scalar(place, node, ancestors) {
        const pair = ancestors.at(-1)
        // An arm may be named after its rule's file.
        const isName = isPair(pair) && isScalar(pair.key) && ['name', 'baseline'].includes(String(pair.key.value))
        const copy = typeof node.value === 'string' && rules.get(resolve(ruleFolder, expandHome(node.value)))
        if (!copy || isName || place === 'key') return
        node.value = copy.path
        hasRule = true
      },
    })
    return hasRule
  }
  const document: Document = parseDocument(text)
  withCopies(document)
  const assignments = overrides.map(({ key, value }) => {
    const parsed = parseDocument(value)
    return `${key}=${withCopies(parsed) ? parsed.toString(FORMAT).trim() : value}`
  })
  if (assignments.length > 0) document.set('set', assignments)
  const earlier = otherSeeds.filter(seed => reported.includes(seed))
  if (earlier.length < otherSeeds.length)
    document.set('seeds', document.createNode([...seeds, ...earlier], { flow: true }))
  if (folder !== undefined) document.set('folder', folder)
  return document.toString(FORMAT)
}
