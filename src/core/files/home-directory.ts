import { lstatSync, mkdirSync, mkdtempSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'

let substitute: string | undefined

/** The user's home. A user who has none, as in some containers, gets a private temporary folder. */
export function homeDirectory(): string {
  try {
    if (homedir()) return homedir()
  } catch {
    // The user has neither HOME nor an entry in /etc/passwd, and gets the substitute below.
  }
  substitute ??= privateFolder(join(tmpdir(), `murmur-home-${process.getuid?.()}`))
  return substitute
}

function privateFolder(path: string): string {
  try {
    mkdirSync(path, { recursive: true, mode: 0o700 })
    return lstatSync(path).uid === process.getuid?.() ? path : mkdtempSync(`${path}-`) // anybody can take that name first
  } catch {
    return '/nonexistent' // whoever needs to write there reports it
  }
}

/** Expands a leading `~`. No shell does that in a file, inside `--set` or on Windows. */
export const expandHome = (path: string): string => path.replace(/^~(?=$|[\\/])/, () => homeDirectory())
