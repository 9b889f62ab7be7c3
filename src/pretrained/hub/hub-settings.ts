import { join, resolve } from 'node:path'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { usage } from '../../core/errors.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import type { Clock } from '../../core/time/clock.ts'
import { profileTokens, readLogins } from './stored-logins.ts'

export interface HubSettings {
  endpoint: URL
  token: string | undefined
  /** The file of the active login, beside which the others are stored. Undefined if a variable gave the token. */
  tokenFile?: string | undefined
  /** The stored login that HF_PROFILE selects in place of any other token. */
  profile?: string | undefined
  /** The folder that all of Hugging Face's libraries download to. */
  cache: string
  offline: boolean
  /** Longest silence of a connection, in milliseconds. */
  timeout: number
  /** Holds the proxy variables and SSL_CERT_FILE. */
  proxyEnv: NodeJS.ProcessEnv
  clock?: Clock
  /** Is told of a rate limit, and of a login that could not be renewed. */
  onWarning?: ((message: string) => void) | undefined
}

const TIMEOUT_SECONDS = 30
const LONGEST_TIMEOUT_SECONDS = 3600

/** Reads the variables of Python's huggingface_hub, with the same precedence. @throws MurmurError `USAGE` */
export async function hubSettings(env: NodeJS.ProcessEnv): Promise<HubSettings> {
  const home = env.HF_HOME || join(env.XDG_CACHE_HOME || '~/.cache', 'huggingface')
  const seconds = Number(env.HF_HUB_DOWNLOAD_TIMEOUT)
  return {
    endpoint: parseEndpoint(env.HF_ENDPOINT || 'https://huggingface.co'),
    ...(isTrue(env.HF_HUB_DISABLE_IMPLICIT_TOKEN) ? { token: undefined } : await readToken(env, home)),
    cache: expand(env.HF_HUB_CACHE || env.HUGGINGFACE_HUB_CACHE || join(home, 'hub')),
    offline: isTrue(env.HF_HUB_OFFLINE || env.TRANSFORMERS_OFFLINE),
    timeout: 1000 * (seconds > 0 ? Math.min(seconds, LONGEST_TIMEOUT_SECONDS) : TIMEOUT_SECONDS),
    proxyEnv: env,
  }
}

function parseEndpoint(text: string): URL {
  const url = URL.parse(text.trim().replace(/\/*$/, '/'))
  if (url && /^https?:$/.test(url.protocol)) return url
  throw usage('Expected HF_ENDPOINT to begin with https:// or http://')
}

async function readToken(
  env: NodeJS.ProcessEnv,
  home: string,
): Promise<Pick<HubSettings, 'token' | 'tokenFile' | 'profile'>> {
  const given = (env.HF_TOKEN || env.HUGGING_FACE_HUB_TOKEN)?.trim()
  const path = expand(env.HF_TOKEN_PATH || join(home, 'token'))
  const profile = env.HF_PROFILE
  if (profile) return { token: profileTokens(await readLogins(path)).get(profile), tokenFile: path, profile }
  // A user who is not logged in has no such file, and needs none for public models.
  const token = given || (await readEditedFile(path).catch(() => '')).trim()
  if (/^[!-~]*$/.test(token)) return { token: token || undefined, tokenFile: given ? undefined : path }
  throw usage(`Expected one access token in ${given ? 'HF_TOKEN' : path}, found spaces or characters outside ASCII`)
}

const expand = (path: string): string => resolve(expandHome(path))

const isTrue = (value = ''): boolean => /^(1|on|yes|true)$/i.test(value)
