import { usage } from '../../core/errors.ts'
import { defaultRouteAddress } from '../../network/default-route.ts'
import { outwardAddresses } from '../../network/interfaces.ts'
import { readSecret } from '../../tasks/secrets.ts'

/** Access to a command's HTTP server from elsewhere: its token, and its address for other machines. */

/** Matches a character that a bearer token may not have (RFC 6750, section 2.1). The others are valid in a cookie too. */
const FOREIGN = /[^\w.~+/=-]/

/** A shorter token could be guessed. */
const LENGTH = { least: 32, most: 128 }

/**
 * Returns the access token that the user set in the environment, if any. Scripts need one that outlives a restart. It
 * is not a command-line argument, because every user of the machine can read those.
 * @param variable the name of the environment variable
 * @throws MurmurError `USAGE`
 */
export function ownToken(variable: string): string | undefined {
  const token = readSecret(variable)
  if (token === undefined) return undefined
  const refused = (expected: string) => usage(`${variable}: expected ${expected}`)
  const at = token.search(FOREIGN)
  if (at >= 0) throw refused(`only letters, digits and - _ . ~ + / =, but character ${at + 1} is none of these`)
  if (token.length < LENGTH.least || token.length > LENGTH.most)
    throw refused(`${LENGTH.least} to ${LENGTH.most} characters, got ${token.length}`)
  return token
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
