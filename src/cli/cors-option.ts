import { InvalidArgumentError, Option } from 'commander'

export const corsOption = (): Option =>
  new Option('--cors <origin>', "Let web pages of this origin call the API, or '*' for all; repeatable").argParser(
    (text: string, before: readonly string[] = []) => [...before, originOf(text)],
  )

/**
 * Parses an origin into the form in which browsers send it. `URL.origin` would be "null" for the schemes of extensions
 * and desktop apps.
 */
function originOf(text: string): string {
  if (text === '*') return text
  const url = URL.parse(text)
  const origin = `${url?.protocol}//${url?.host}`
  if (url?.host && !url.host.includes('*') && [origin, `${origin}/`].includes(url.href)) return origin
  throw new InvalidArgumentError('Expected an origin without a path, such as http://localhost:5173.')
}
