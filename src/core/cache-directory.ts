import { isAbsolute, join } from 'node:path'
import { homeDirectory } from './home-directory.ts'

/**
 * The folder for data that can be regenerated: `$XDG_CACHE_HOME/murmuration`, by default `~/.cache/murmuration` (XDG
 * Base Directory Specification); on Windows `%LOCALAPPDATA%\murmuration`.
 */
export function cacheDirectory(env: Readonly<Record<string, string | undefined>>): string {
  // The specification requires programs to ignore relative paths.
  const [chosen] = [env.XDG_CACHE_HOME, env.LOCALAPPDATA].filter(path => path && isAbsolute(path))
  return join(chosen ?? join(homeDirectory(), '.cache'), 'murmuration')
}
