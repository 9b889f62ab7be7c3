import { MurmurError } from '../../../core/errors.ts'

/**
 * This name in `data.paths` means the text that ships with this package. Every peer has it, so a run needs no files.
 */
export const shippedText = 'builtin:moby-dick'

export type DataContent = 'examples' | 'documents' | 'images'

/** What a run's specification says in place of its founder's paths, which other members must neither learn nor read. */
export const ownPlaceholder = (content: DataContent): string => `own:${content}`

/** What each site has to bring; undefined for real paths. */
export function placeholderContent([path = '']: readonly string[]): DataContent | undefined {
  return /^own:(examples|documents|images)$/.exec(path)?.[1] as DataContent | undefined
}

/** @throws MurmurError `CORPUS_MISSING` for a placeholder */
export function requireRealPaths(paths: readonly string[]): void {
  const content = placeholderContent(paths)
  if (!content) return
  const message = `Each site of this run brings its own ${content}: pass yours with --data`
  throw new MurmurError({ code: 'CORPUS_MISSING', message, details: { paths } })
}
