import { networkInterfaces } from 'node:os'
import { MurmurError } from '../core/errors.ts'
import { readSecret } from './secrets.ts'

/** How others reach a server of a command. */

/** Valid in a header, a cookie and an address, and too long to guess. */
const TOKEN = /^[\w-]{32,128}$/

/**
 * A token that outlives a restart, for scripts; not an argument, which every user of the machine can read.
 * @param variable of the environment @throws MurmurError `USAGE`
 */
export function ownToken(variable: string): string | undefined {
  const token = readSecret(variable)
  if (token === undefined || TOKEN.test(token)) return token
  throw new MurmurError({
    code: 'USAGE',
    message: `${variable}: expected 32 to 128 letters, digits, - or _, got ${token.length} characters`,
  })
}

/**
 * The address for other machines, by this one's first IPv4 address in a network; undefined if it has none, or does not listen on all.
 * @param url for this machine
 */
export function remoteUrl(host: string, url: string): string | undefined {
  if (host !== '0.0.0.0' && host !== '::') return undefined
  const addresses = Object.values(networkInterfaces()).flatMap(each => each ?? [])
  const found = addresses.find(({ family, internal }) => family === 'IPv4' && !internal)
  return found && url.replace('localhost', found.address)
}
