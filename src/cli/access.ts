import { MurmurError } from '../core/errors.ts'
import { defaultRouteAddress } from '../network/default-route.ts'
import { outwardAddresses } from '../network/interfaces.ts'
import { readSecret } from './secrets.ts'

/** Access to a command's HTTP server from elsewhere: its token, and its address for other machines. */

/** Matches a token that is valid in a header, a cookie and a URL, and too long to guess. */
const TOKEN = /^[\w-]{32,128}$/

/**
 * Returns the access token that the user set in the environment, if any. Scripts need one that outlives a restart. It
 * is not a command-line argument, because every user of the machine can read those.
 * @param variable the name of the environment variable
 * @throws MurmurError `USAGE`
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
 * Returns a server's URL for other machines, with the IPv4 address that most of them reach. Returns undefined if
 * there is none, or if the server does not listen on all interfaces.
 * @param url the server's URL on this machine
 */
export async function remoteUrl(host: string, url: string): Promise<string | undefined> {
  if (host !== '0.0.0.0' && host !== '::') return undefined
  const [address] = outwardAddresses(await defaultRouteAddress())
  return address && url.replace('localhost', address)
}
