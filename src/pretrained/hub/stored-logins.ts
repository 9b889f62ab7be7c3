import { dirname, join } from 'node:path'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'

// `hf auth login` keeps each login as a section of an INI file.

export const loginsPath = (tokenFile: string): string => join(dirname(tokenFile), 'stored_tokens')

/** The sections as they are written, so that joining them gives the file again. A missing file has no logins. */
export const readLogins = async (tokenFile: string): Promise<string[]> =>
  (await readEditedFile(loginsPath(tokenFile)).catch(() => '')).split(/^(?=\[)/m)

export const fieldLine = (key: string): RegExp => new RegExp(`^${key}[ \\t]*=[ \\t]*(\\S*)`, 'm')

export const field = (section: string, key: string): string | undefined => fieldLine(key).exec(section)?.[1]

/** The tokens of browser logins, by the names that HF_PROFILE takes. */
export function profileTokens(logins: readonly string[]): Map<string, string> {
  const named = logins.flatMap(login => {
    const [name, token] = [/^\[oauth-(.+)\]/.exec(login)?.[1], field(login, 'hf_token')]
    return name && token ? [[name, token] as const] : []
  })
  return new Map(named)
}
