/** The start of an absolute path on any platform, or of one below the home folder. */
const ROOT = String.raw`(?:(?:file://)?/|(?:~|[A-Za-z]:)[\\/]|\\\\)`

/** A path in quotes may hold any character. Another one has spaces only between two of its separators. */
const QUOTED = String.raw`(?<=")${ROOT}[^"\n]+(?=")|(?<=')${ROOT}[^'\n]+(?=')`
const WORD = String.raw`[^\s"',:;()[\]{}=\\/]+`
/** What follows the `<` of a closing tag, such as `</think>`, looks like a path and is none. */
const TAG = String.raw`(?<=<)/[\w:-]+>`
const BARE = String.raw`(?<=^|[\s=,([{<>"']|:(?!//))(?!${TAG})${ROOT}\\?(?:${WORD}(?: (?!-)${WORD}){0,3}[\\/]+)*${WORD}`

const PATH = new RegExp(`${QUOTED}|${BARE}`, 'g')

/** Shortens absolute paths to their last name. A page gets passed around, and a path names its user and their folders. */
export const withoutLocalPaths = (text: string): string =>
  text.replaceAll(PATH, path => `…/${path.split(/[\\/]/).findLast(Boolean) ?? ''}`)
