import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFile, stat } from 'node:fs/promises'
import { isIP, type Socket } from 'node:net'
import { connect, createSecureContext, getCACertificates, type SecureContext, type TLSSocket } from 'node:tls'
import { messageOf } from '../errors.ts'
import { expandHome } from '../files/home-directory.ts'
import { ConnectError } from './connect-error.ts'

interface Trust {
  secureContext: SecureContext
  /** Why SSL_CERT_FILE was of no use. Stale values are common, so this matters only once a certificate is refused. */
  problem?: string
}

const LARGEST_FILE = 16 << 20

/**
 * The trusted authorities for each value of SSL_CERT_FILE. Parsing some hundred certificates is too slow to repeat for
 * each connection.
 */
const trusts = new Map<string, Promise<Trust>>()

/**
 * Secures a connected socket, trusting Node's authorities, the system's and those in SSL_CERT_FILE.
 * @throws ConnectError, after closing the socket
 */
export async function startTls(
  socket: Socket,
  host: string,
  { SSL_CERT_FILE: file = '' }: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<TLSSocket> {
  if (!trusts.has(file)) trusts.set(file, loadTrust(file))
  const { secureContext, problem } = await trusts.get(file)!
  const tls = connect({
    socket,
    host,
    secureContext,
    ALPNProtocols: ['http/1.1'],
    ...(!isIP(host) && { servername: host }),
  })
  tls.on('error', () => {}) // its next owner listens only some ticks later
  try {
    await once(tls, 'secureConnect', { signal })
    return tls
  } catch (error) {
    tls.destroy()
    socket.destroy()
    const code = signal.aborted ? 'no answer in time' : String((error as NodeJS.ErrnoException).code)
    if (tls.authorizationError) throw refusedCertificate(host, code, problem)
    const remedy = 'check that this port serves HTTPS, and that no firewall blocks the name'
    throw new ConnectError('peer', `the TLS handshake with ${host} failed (${code})`, remedy)
  }
}

function refusedCertificate(host: string, code: string, problem: string | undefined): ConnectError {
  const refused = (why: string, remedy: string): ConnectError =>
    new ConnectError('certificate', `the certificate of ${host} ${why}`, remedy)
  if (/ALTNAME/.test(code)) return refused('is for another name', 'use the name for which it was issued')
  if (/EXPIRED|NOT_YET_VALID/.test(code)) {
    return refused('has expired or is not valid yet', "check this machine's clock, or have the certificate renewed")
  }
  return refused(
    `is not trusted (${code})${problem ? `, and SSL_CERT_FILE cannot be used: ${problem}` : ''}`,
    "set SSL_CERT_FILE to the certificate of the authority that signed it; behind a proxy that inspects TLS, that is your organization's",
  )
}

async function loadTrust(file: string): Promise<Trust> {
  const trusting = (own: readonly string[]): SecureContext =>
    createSecureContext({ ca: [...new Set([...getCACertificates('default'), ...getCACertificates('system'), ...own])] })
  try {
    return { secureContext: trusting(file ? await readCertificates(expandHome(file)) : []) }
  } catch (error) {
    return { secureContext: trusting([]), problem: messageOf(error) }
  }
}

/** Reads certificates in PEM, also as editors and PowerShell save it, or in DER, which Windows exports by default. */
async function readCertificates(path: string): Promise<string[]> {
  const found = await stat(path)
  if (!found.isFile() || found.size > LARGEST_FILE) throw new Error(`${path} is not a file of at most 16 MiB`)
  const bytes = await readFile(path)
  const text = bytes.toString('latin1').replaceAll('\0', '')
  const blocks = Array.from(text.matchAll(/-BEGIN CERTIFICATE-+([^-]+)/g), ([, body]) => Buffer.from(body!, 'base64'))
  try {
    return (blocks.length > 0 ? blocks : [bytes]).map(each => new X509Certificate(each).toString())
  } catch {
    throw new Error(`${path} does not hold certificates in PEM or DER`)
  }
}
