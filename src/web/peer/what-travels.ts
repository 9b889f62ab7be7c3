import { CATEGORIES, type Category, type CategoryName } from '../../core/mesh/disclosure-categories.ts'
import type { Travel } from '../api/page-protocol.ts'

/**
 * Each category of the table of what travels, in a volunteer's words. A new category does not compile until it is
 * here. Null stands for features that a page does not have: split models, shared files, and answering others.
 */
const WORDS: Readonly<Record<CategoryName, string | null>> = {
  protocol: 'its name and network address',
  setup: "the run's settings",
  model: 'what the model learned here',
  buffers: 'what the model learned here',
  amount: 'how many steps it made',
  timing: 'its speed, memory and traffic',
  decisions: 'its failures and choices of partners',
  size: 'the size of the text',
  validation: "the model's scores on the text",
  candidates: "the model's scores on the text",
  training: "the model's scores on the text",
  statistics: 'how much of the text was skipped',
  activations: null,
  files: null,
  inference: null,
}

const NAMES = Object.keys(CATEGORIES) as CategoryName[]

/** The categories that describe a volunteer's own files. They stay on the device unless the volunteer shares them. */
export const ABOUT_FILES: readonly CategoryName[] = NAMES.filter(
  name => name === 'size' || name === 'statistics' || (CATEGORIES[name] as Category).isMetric,
)

/** Returns the page's statement of what travels. The peer withholds by the same list, so the two cannot differ. */
export function whatTravels(): Travel {
  const wordsOf = (names: readonly CategoryName[]) => [...new Set(names.flatMap(name => WORDS[name] ?? []))]
  return { always: wordsOf(NAMES.filter(name => !ABOUT_FILES.includes(name))), aboutText: wordsOf(ABOUT_FILES) }
}
