import type { readRules as readFiles } from '../../compute/data/personal/read-rules.ts'

/** A page has no files of names or rules. */
export const readRules: typeof readFiles = async () => ({
  patterns: {},
  keep: [],
  keepKinds: [],
  findNames: false,
  names: [],
})
