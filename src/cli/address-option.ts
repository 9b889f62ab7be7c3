import { isIP } from 'node:net'
import { Option } from 'commander'
import { fromUrl } from '../network/url-address.ts'
import { address } from './arguments.ts'

/**
 * Returns an option for a list of multiaddrs, URLs or `host:port` pairs. Commas separate them too, so that one
 * environment variable can hold several.
 */
export function addressOption(flags: string, description: string): Option {
  const option = new Option(flags, description)
  return option.argParser((text, before: string[] | undefined) => {
    const added = text
      .split(/[\s,]+/)
      .filter(Boolean)
      .map(toMultiaddr)
    if (added.length === 0) return before ?? []
    return before === undefined || before === option.defaultValue ? added : [...before, ...added]
  })
}

/** Converts a URL or `host:port` to a multiaddr. Anything else is left for the transport to check. */
function toMultiaddr(text: string): string {
  if (!/^[^/]+:\d+$/.test(text)) return fromUrl(text)
  const { host = '', port } = address(text)
  return `/${isIP(host) ? `ip${isIP(host)}` : 'dns'}/${host}/tcp/${port}`
}
