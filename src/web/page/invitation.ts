import { type ErrorBody, Refused } from '../../browser/chat/answering-model.ts'
import type { PageInvitation } from '../api/invitation.ts'

const TIMEOUT_MS = 15_000

/**
 * Asks the page's server for its invitation.
 * @throws Refused if the browser has lost its cookie, or the link has ended; what `fetch` throws if the server is gone
 */
export async function fetchInvitation(): Promise<PageInvitation> {
  const response = await fetch('/invitation.json', { signal: AbortSignal.timeout(TIMEOUT_MS) })
  const { status } = response
  if (status === 401 || status === 403) throw new Refused(status, ((await response.json()) as ErrorBody).error)
  if (!response.ok) throw new TypeError(`The server answered ${status}`)
  return (await response.json()) as PageInvitation
}

/** What stands behind `#` in a link, or in an invitation that a person pasted; undefined if it is none. */
export function admissionIn(text: string): string | undefined {
  // Whatever an admission cannot contain was added by a chat or a mail program.
  const found =
    text
      .replaceAll(/[^\w.#-]|\.\s*$/g, '')
      .split('#')
      .at(-1) ?? ''
  return /^[0-9a-f]{32}(\.\S+)?$/.test(found) ? found : undefined
}

/** The invitation as a peer takes it: the page's server and the swarm's peer answer at one address. */
export function invitationText(page: Pick<URL, 'protocol' | 'hostname' | 'port'>, peer: string, admission: string) {
  const isSecure = page.protocol === 'https:'
  const host = page.hostname.replace(/^\[|\]$/g, '')
  const kind = host.includes(':') ? 'ip6' : /^\d+(\.\d+){3}$/.test(host) ? 'ip4' : 'dns4'
  const port = page.port || (isSecure ? '443' : '80')
  return `/${kind}/${host}/tcp/${port}${isSecure ? '/tls' : ''}/ws/p2p/${peer}#${admission}`
}
