/**
 * Returns the chat's address for a browser that reaches the dashboard under the host name `here`, or undefined if that
 * browser cannot reach it.
 */
export function chatAddress(given: string | null | undefined, here: string): string | undefined {
  if (!given) return undefined
  const address = new URL(given)
  if (address.hostname === 'localhost') address.hostname = here
  const local = (host: string) => host === 'localhost' || host === '[::1]' || host.startsWith('127.')
  return local(address.hostname) && !local(here) ? undefined : address.href
}
