import { BlockList, isIP } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import { ConnectError } from './connect-error.ts'

export interface Target {
  /** A name or an IP address, without brackets. */
  host: string
  port: number
}

export interface ProxyServer extends Target {
  kind: 'http' | 'https' | 'socks'
  /** The environment variable that named the proxy. */
  variable: string
  login?: { user: string; password: string }
}

const SCHEMES = new Map<string, Pick<ProxyServer, 'kind' | 'port'>>([
  ['http', { kind: 'http', port: 80 }],
  ['https', { kind: 'https', port: 443 }],
  ['socks', { kind: 'socks', port: 1080 }],
  ['socks5', { kind: 'socks', port: 1080 }],
  ['socks5h', { kind: 'socks', port: 1080 }],
])

export const authorityOf = ({ host, port }: Target): string => `${isIP(host) === 6 ? `[${host}]` : host}:${port}`

export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1')

/**
 * The proxy through which peers and downloads reach a target; undefined for a direct connection.
 * @throws ConnectError if its variable is malformed
 */
export function proxyFor(target: Target, env: NodeJS.ProcessEnv, scheme = 'https'): ProxyServer | undefined {
  const exempt = (env.no_proxy || env.NO_PROXY || '').toLowerCase().split(/[\s,;"']+/)
  return exempt.some(entry => entry !== '' && covers(entry, target)) ? undefined : configuredProxy(env, scheme)
}

/** The proxy for all that NO_PROXY does not name. Lower case wins, as in curl and Python. @throws ConnectError */
export function configuredProxy(env: NodeJS.ProcessEnv, scheme = 'https'): ProxyServer | undefined {
  const variable = [`${scheme}_proxy`, 'all_proxy']
    .flatMap(name => [name, name.toUpperCase()])
    .find(name => env[name]?.trim())
  return variable === undefined ? undefined : parseProxy(variable, env[variable]!)
}

/**
 * Parses a proxy's address. `URL` would take a piece of a password with an unescaped `#` or `/` for the host, and so
 * put it into messages.
 */
function parseProxy(variable: string, value: string): ProxyServer {
  const text = value.trim().replace(/^(["'])(.*)\1$/, '$2') // cmd.exe and Docker's env files leave quotes in
  const [, scheme = 'http', login, host, port] =
    /^(?:(\w+):\/\/)?(?:(.*)@)?(\[[\da-f:.]+\]|[\w.-]+)(?::(\d+))?\/?$/i.exec(text) ?? []
  const defaults = SCHEMES.get(scheme.toLowerCase())
  if (!defaults || !host || Number(port) > 65_535) {
    const remedy = 'write it as http://user:password@host:port, or with https:// or socks5://'
    throw new ConnectError('proxy', `${variable} is not the address of a proxy`, remedy)
  }
  const [user, ...password] = login?.split(':') ?? []
  return {
    kind: defaults.kind,
    host: withoutBrackets(host),
    port: port ? Number(port) : defaults.port,
    variable,
    ...(user && { login: { user: percentDecode(user), password: percentDecode(password.join(':')) } }),
  }
}

function covers(entry: string, { host, port }: Target): boolean {
  const [, name = entry, onlyPort = port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? []
  if (Number(onlyPort) !== port) return false
  if (name === '*') return true
  if (isIP(host)) return isInNetwork(host, withoutBrackets(name))
  return `.${host.toLowerCase().replace(/\.$/, '')}`.endsWith(`.${name.replace(/^\*?\.|\.$/g, '')}`)
}

/** @param network an address, `address/bits` or `first-last` */
function isInNetwork(address: string, network: string): boolean {
  const family = isIP(address) === 6 ? 'ipv6' : 'ipv4'
  const [first = '', last = first] = network.split(/[/-]/)
  const list = new BlockList()
  try {
    if (network.includes('/')) list.addSubnet(first, Number.parseInt(last, 10), family)
    else list.addRange(first, last, family)
  } catch {
    return false // a name, or the other IP version
  }
  return list.check(address, family)
}
