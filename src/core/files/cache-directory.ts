import { mkdirSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { homeDirectory } from './home-directory.ts'
import { closeToOthers } from './run-folder.ts'

/**
 * The folder for data that can be regenerated: `$XDG_CACHE_HOME/murmuration`, by default `~/.cache/murmuration` (XDG
 * Base Directory Specification); on Windows `%LOCALAPPDATA%\murmuration`.
 */
export function cacheDirectory(env: Readonly<Record<string, string | undefined>>): string {
  // The specification requires programs to ignore relative paths.
  const [chosen] = [env.XDG_CACHE_HOME, env.LOCALAPPDATA].filter(path => path && isAbsolute(path))
  return join(chosen ?? join(homeDirectory(), '.cache'), 'murmuration')
}

/** Returns the path of a folder in the cache that holds a user's text or models, and closes the cache to other accounts. */
export function privateCache(name: string): string {
  const cache = cacheDirectory(process.env)
  try {
    mkdirSync(cache, { recursive: true })
  } catch {
    // Whoever needs to write there reports it.
  }
  closeToOthers(cache)
  return join(cache, name)
}
