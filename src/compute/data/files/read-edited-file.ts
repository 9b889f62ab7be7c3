import { readSmallFile } from '../../../core/files/read-small-file.ts'
import { decodeWhole } from './decode-text.ts'

/**
 * Reads a settings file or a list, however an editor or PowerShell saved it. The caller's error names the file.
 * @param most the most bytes, as for `readSmallFile`
 */
export const readEditedFile = async (path: string, most?: number): Promise<string> =>
  decodeWhole(await readSmallFile(path, most))
