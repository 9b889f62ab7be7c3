import { homeDirectory } from './home-directory.ts'

/** Expands a leading `~`. No shell does that in a file, inside `--set` or on Windows. */
export const expandHome = (path: string): string => path.replace(/^~(?=$|[\\/])/, () => homeDirectory())
