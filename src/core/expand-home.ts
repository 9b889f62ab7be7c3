import { homedir } from 'node:os'

/** Expands a leading `~`. No shell does that in a file, inside `--set` or on Windows. */
export const expandHome = (path: string): string => path.replace(/^~(?=$|[\\/])/, () => homedir())
