import { readFile } from 'node:fs/promises'
import type { RunPaths } from '../checkpoint/run-directory.ts'

/** Stands in for addresses.txt, which the first releases did not write: each invitation begins with an address. */
export const addressesOfInvitations = (paths: RunPaths): Promise<string> => readFile(paths.invitations, 'utf8')
