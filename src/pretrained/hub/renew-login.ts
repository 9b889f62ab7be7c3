import { access, constants, writeFile } from 'node:fs/promises'
import * as z from 'zod'
import { listSome } from '../../compute/data/files/invalid-data.ts'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { messageOf } from '../../core/errors.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { systemClock } from '../../core/time/clock.ts'
import { readJsonBody, send } from './http-request.ts'
import type { HubSettings } from './hub-settings.ts'
import { field, fieldLine, loginsPath, profileTokens, readLogins } from './stored-logins.ts'

/** The public OAuth client of `hf auth login`, to which its refresh tokens are bound. */
const CLIENT_ID = '26be6b09-91c5-47da-9861-d2d2bb7a7e36'

/**
 * A token is renewed this long before it expires, which is enough for a download. Python renews a day ahead, so the two
 * seldom do it at once.
 */
const MARGIN_SECONDS = 3600

const secret = z.string().regex(/^[!-~]+$/)
const Renewed = z.object({ access_token: secret, refresh_token: secret.nullish(), expires_in: z.int().optional() })

/** The token to send. That of a browser login is renewed when it expires, and saved where huggingface_hub keeps it. */
export async function currentToken(settings: HubSettings): Promise<string | undefined> {
  const { token, tokenFile, profile, timeout } = settings
  if (!tokenFile) return token
  const [store, sections] = [loginsPath(tokenFile), await readLogins(tokenFile)]
  if (!token) {
    if (profile) settings.onWarning?.(unknownProfile(profile, sections))
    return undefined
  }
  const login = sections.find(section => field(section, 'hf_token') === token) ?? ''
  const refreshToken = field(login, 'refresh_token')
  const isDue = Number.parseInt(field(login, 'expires_at') ?? '', 10) < Date.now() / 1000 + MARGIN_SECONDS
  if (!refreshToken || !isDue) return token
  // Not the caller's signal: the Hub may have revoked the old refresh token, so its successor must be saved.
  const signal = AbortSignal.timeout(timeout)
  // A profile needs no active login.
  const active = async (): Promise<string> => (await readEditedFile(tokenFile).catch(() => '')).trim()
  const find = async (): Promise<string | undefined> => {
    const saved = profile ? profileTokens(await readLogins(tokenFile)).get(profile) : (await active()) || undefined
    return saved === token ? undefined : saved
  }
  const make = async (): Promise<string> => {
    await access(store, constants.W_OK)
    const renewed = await refresh(settings, refreshToken, signal)
    // Another process may have renewed another profile meanwhile.
    const logins = await readLogins(tokenFile)
    await writeSecret(
      store,
      logins.map(each => (field(each, 'hf_token') === token ? updated(each, renewed) : each)).join(''),
    )
    if ((await active()) === token) await writeSecret(tokenFile, renewed.access_token)
    return renewed.access_token
  }
  try {
    return await madeOnce(systemClock, { path: `${store}.murmur-lock`, find, make }, signal)
  } catch (error) {
    settings.onWarning?.(`Could not renew your Hugging Face login (${messageOf(error)}): run \`hf auth login\``)
    return token
  }
}

function unknownProfile(profile: string, logins: readonly string[]): string {
  const known = [...profileTokens(logins).keys()]
  const remedy = known.length > 0 ? `choose one of ${listSome(known)}` : 'run `hf auth login`'
  return `HF_PROFILE is ${listSome([profile])}, which is no stored login, so no token is sent: ${remedy}`
}

async function refresh(settings: HubSettings, token: string, signal: AbortSignal): Promise<z.infer<typeof Renewed>> {
  const form = new URLSearchParams({ grant_type: 'refresh_token', refresh_token: token, client_id: CLIENT_ID })
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  const response = await send(
    settings,
    new URL('oauth/token', settings.endpoint),
    { headers, body: String(form) },
    signal,
  )
  if (response.statusCode === 200) return await readJsonBody(response, Renewed)
  response.destroy()
  throw new Error(`HTTP ${response.statusCode}`)
}

function updated(login: string, { access_token, refresh_token, expires_in }: z.infer<typeof Renewed>): string {
  const expiry = expires_in === undefined ? '' : `expires_at = ${Math.floor(Date.now() / 1000) + expires_in}`
  return login
    .replace(fieldLine('hf_token'), () => `hf_token = ${access_token}`)
    .replace(fieldLine('refresh_token'), line => (refresh_token ? `refresh_token = ${refresh_token}` : line))
    .replace(fieldLine('expires_at'), expiry)
}

function writeSecret(path: string, text: string): Promise<void> {
  return replaceFile(path, temporary => writeFile(temporary, text, { mode: 0o600 }))
}
