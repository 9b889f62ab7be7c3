import { once } from 'node:events'
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { messageOf } from '../errors.ts'
import { abortable } from '../time/deadline.ts'
import { ConnectError } from './connect-error.ts'
import { authorityOf, type ProxyServer, type Target } from './proxy-rule.ts'
import { startTls } from './start-tls.ts'

/**
 * Opens a TCP connection without a proxy. Here and below, the signal cancels only the attempt, not the open connection.
 */
export async function openDirectly({ host, port }: Target, signal: AbortSignal): Promise<Socket> {
  signal.throwIfAborted()
  const socket = connect({ host, port, noDelay: true, keepAlive: true })
  socket.on('error', () => {}) // its next owner listens only some ticks later
  try {
    await once(socket, 'connect', { signal })
    return socket
  } catch (error) {
    socket.destroy()
    throw error
  }
}

/** Connects to the proxy itself. @throws ConnectError */
export async function openProxy(proxy: ProxyServer, env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<Socket> {
  try {
    const socket = await openDirectly(proxy, signal)
    return proxy.kind === 'https' ? await startTls(socket, proxy.host, env, signal) : socket
  } catch (error) {
    if (error instanceof ConnectError && error.step === 'certificate') throw error
    throw unusable(proxy, signal.aborted ? 'no answer in time' : error)
  }
}

/**
 * Connects through a proxy to the target, whose name the proxy resolves. Node's agents and https-proxy-agent serve HTTP
 * requests only, and do not tell a proxy's refusal from the target's.
 * @throws ConnectError
 */
export async function openTunnel(
  proxy: ProxyServer,
  target: Target,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<Socket> {
  // Other peers choose this name, and it goes into a request.
  if (!/^[\w.:-]{1,253}$/.test(target.host))
    throw new ConnectError('peer', 'the host name is malformed', 'check the address')
  const socket = await openProxy(proxy, env, signal)
  try {
    await abortable((proxy.kind === 'socks' ? socksConnect : httpConnect)(socket, proxy, target), signal)
    return socket
  } catch (error) {
    socket.destroy()
    if (signal.aborted) throw unreached(proxy, target, 'no answer in time')
    throw error instanceof ConnectError ? error : unusable(proxy, error)
  }
}

export function proxyHeaders({ login }: ProxyServer): OutgoingHttpHeaders {
  if (!login) return {}
  return { 'proxy-authorization': `Basic ${Buffer.from(`${login.user}:${login.password}`).toString('base64')}` }
}

/** Converts a proxy's HTTP status other than success to an error with a remedy. */
export function proxyRefusal(proxy: ProxyServer, target: Target, response: IncomingMessage): ConnectError {
  const status = response.statusCode!
  if (status >= 500) return unreached(proxy, target, `HTTP ${status}`)
  // tinyproxy answers a wrong password with 401.
  if (status !== 407 && status !== 401) return forbidden(proxy, target, `HTTP ${status}`)
  if (/\bbasic\b/i.test(response.headers['proxy-authenticate'] ?? 'basic')) return badLogin(proxy)
  const remedy = `for NTLM or Kerberos, point ${proxy.variable} at a local gateway such as Px or Cntlm`
  return new ConnectError('password', `${named(proxy)} does not offer Basic authentication`, remedy)
}

async function httpConnect(socket: Socket, proxy: ProxyServer, target: Target): Promise<void> {
  const path = authorityOf(target)
  const headers = { host: path, 'user-agent': 'murmur-mesh', connection: 'keep-alive', ...proxyHeaders(proxy) }
  const asking = request({ method: 'CONNECT', path, headers, createConnection: () => socket }).end()
  const [response, , head] = (await once(asking, 'connect')) as [IncomingMessage, Socket, Buffer]
  if (response.statusCode! >= 300) throw proxyRefusal(proxy, target, response)
  if (head.length > 0) socket.unshift(head)
}

async function socksConnect(socket: Socket, proxy: ProxyServer, target: Target): Promise<void> {
  const { SocksClient } = (await import('socks')).default
  const { host, port, login } = proxy
  try {
    await SocksClient.createConnection({
      command: 'connect',
      existing_socket: socket,
      destination: target,
      proxy: { type: 5, host, port, userId: login?.user, password: login?.password },
    })
  } catch (error) {
    const [, reply] = /rejected connection - (\w+)/.exec(messageOf(error)) ?? []
    if (reply) throw (reply === 'NotAllowed' ? forbidden : unreached)(proxy, target, reply)
    throw /authentication/i.test(messageOf(error)) ? badLogin(proxy) : error
  }
}

const named = (proxy: ProxyServer): string => `the proxy ${authorityOf(proxy)}`

function unusable(proxy: ProxyServer, error: unknown): ConnectError {
  const reason = (error as NodeJS.ErrnoException).code ?? messageOf(error)
  const remedy = `check the host, port and scheme in ${proxy.variable}; most proxies take http://`
  return new ConnectError('proxy', `the connection to ${named(proxy)} failed (${reason})`, remedy)
}

function badLogin(proxy: ProxyServer): ConnectError {
  const problem = proxy.login ? 'refuses the user name or password' : 'requires a password'
  const remedy = `put user:password@ before the host in ${proxy.variable}, and write any % in them as %25`
  return new ConnectError('password', `${named(proxy)} ${problem}`, remedy)
}

function forbidden(proxy: ProxyServer, target: Target, reason: string): ConnectError {
  const remedy = `ask its administrator to allow that${target.port === 443 ? '' : ', or use an https:// address on port 443'}`
  return new ConnectError('proxy', `${named(proxy)} forbids connections to ${authorityOf(target)} (${reason})`, remedy)
}

function unreached(proxy: ProxyServer, target: Target, reason: string): ConnectError {
  const remedy = 'check the name and that the host is up; if it is inside your network, add it to NO_PROXY'
  return new ConnectError('peer', `${named(proxy)} could not reach ${authorityOf(target)} (${reason})`, remedy)
}
