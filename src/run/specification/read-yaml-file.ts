import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MurmurError } from '../../core/errors.ts'
import { isErrno } from '../../core/files/storage.ts'

/**
 * Reads the text for a `YamlSource`, and refuses a file that cannot be within its limit without reading it whole.
 * @throws MurmurError `SPECIFICATION_INVALID`; Error as `readEditedFile`
 */
export async function readYamlFile(path: string, maximumBytes: number): Promise<string> {
  try {
    // The limit counts UTF-8, and a file in UTF-16 has up to twice the bytes and a mark.
    return await readEditedFile(path, 2 * maximumBytes + 2)
  } catch (error) {
    if (!isErrno(error, 'EFBIG')) throw error
    const message = `${path}:1:1: Expected settings of at most ${maximumBytes} bytes, got a larger file`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { path, line: 1, column: 1 } })
  }
}
