import { readFile } from 'node:fs/promises'
import { decodeWhole } from './decode-text.ts'

/** Reads a settings file or a list, however an editor or PowerShell saved it. The caller's error names the file. */
export const readEditedFile = async (path: string): Promise<string> => decodeWhole(await readFile(path))
