import { createPrivateKey, X509Certificate } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { dirname } from 'node:path'
import { replaceFile } from '../../core/files/replace-file.ts'
import { storageError } from '../../core/files/storage.ts'
import type { Certificate } from '../../http/tls-on-same-port.ts'
import { selfSigned } from './certificate.ts'

const DAY_MS = 86_400_000

/** How long a certificate is valid. Apple's devices refuse a longer time. */
const VALID_MS = 825 * DAY_MS - 1

/** The most hosts in a certificate. It includes addresses that the machine had earlier, and may get again. */
const MOST_HOSTS = 32

/**
 * Returns this user's certificate on this machine, for all runs, so that whoever has accepted it once is not asked
 * again. A new one is made if it lacks an address of the machine, or expires soon.
 * @param path the file with the key, which only this user can read
 * @param hosts the names and addresses that the machine has now
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function storedCertificate(path: string, hosts: readonly string[], now: number): Promise<Certificate> {
  const kept = await readCertificate(path)
  const known = kept ? hostsOf(kept.cert) : []
  const ends = kept ? Date.parse(new X509Certificate(kept.cert).validTo) : 0
  if (kept && ends > now + 30 * DAY_MS && hosts.every(host => known.includes(host))) return kept
  const all = [...new Set([...hosts, ...known])].slice(0, MOST_HOSTS)
  const made = selfSigned({ hosts: all, from: now - DAY_MS, until: now + VALID_MS - DAY_MS })
  try {
    await mkdir(dirname(path), { recursive: true })
    await replaceFile(path, temporary => writeFile(temporary, made.key + made.cert, { mode: 0o600 }))
  } catch (error) {
    throw storageError('keep the certificate in', path, error)
  }
  return made
}

/** Reads the stored certificate. Returns undefined if it is missing or unreadable, so that it is replaced. */
async function readCertificate(path: string): Promise<Certificate | undefined> {
  const text = await readFile(path, 'utf8').catch(() => '')
  const [key, cert] = text.match(/-----BEGIN ([A-Z ]+)-----[\s\S]+?-----END \1-----\n/g) ?? []
  try {
    return key !== undefined && new X509Certificate(cert!).checkPrivateKey(createPrivateKey(key))
      ? { key, cert: cert! }
      : undefined
  } catch {
    return undefined
  }
}

function hostsOf(certificate: string): string[] {
  const names = new X509Certificate(certificate).subjectAltName?.split(', ') ?? []
  return names.map(name => name.replace(/^(DNS|IP Address):/, '')).map(host => (isIP(host) ? canonical(host) : host))
}

/** Spells an address as the operating system does: `FE80:0:0:0:0:0:0:1` becomes `fe80::1`. */
function canonical(address: string): string {
  return isIP(address) === 6 ? new URL(`http://[${address}]`).hostname.slice(1, -1) : address
}
