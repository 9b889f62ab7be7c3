import { usage } from '../core/errors.ts'

/**
 * The multiaddr for a URL such as `https://relay.example.org`, which may end in `/p2p/<peer id>`. Any other text is returned as it is.
 * @throws MurmurError `USAGE`, without repeating the URL, which may hold a password
 */
export function fromUrl(text: string): string {
  if (!/^\w+:\/\//.test(text)) return text
  const url = /^(http|ws)s?:/i.test(text) ? URL.parse(text) : null
  const path = url?.pathname.replace(/\/$/, '') ?? ''
  if (!url || url.username || url.password || url.search || url.hash || !/^(\/p2p\/\w+)?$/.test(path))
    throw usage("Expected a node's URL such as https://relay.example.org, without a path, user name or password")
  const { hostname, protocol, port } = url
  const kind = hostname.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(hostname) ? 'ip4' : 'dns'
  const rest = protocol === 'https:' || protocol === 'wss:' ? `${port || 443}/tls/ws` : `${port || 80}/ws`
  return `/${kind}/${hostname.replace(/[[\]]/g, '')}/tcp/${rest}${path}`
}

/** Whether a multiaddr begins with HTTPS on port 443, which nearly every firewall lets out. */
export const isHttps = (address: string): boolean => /^\/\w+\/[^/]+\/tcp\/443\/(tls\/ws|wss)\b/.test(address)
