import { X509Certificate } from 'node:crypto'
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { storedCertificate } from '../../../../src/web/server/stored-certificate.ts'

test('a certificate stays until the machine has another address, or it ends', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const path = join(folder, 'new', 'page.pem')
  const now = Date.UTC(2026, 0, 1)
  const first = await storedCertificate(path, ['localhost', '192.0.2.1', '2001:db8::1'], now)
  t.is((await stat(path)).mode & 0o77, 0)
  t.deepEqual(await storedCertificate(path, ['192.0.2.1', '2001:db8::1'], now + 1e9), first)

  const moved = await storedCertificate(path, ['192.0.2.7'], now)
  const certificate = new X509Certificate(moved.cert)
  t.true(certificate.verify(certificate.publicKey))
  for (const address of ['192.0.2.7', '192.0.2.1', '2001:db8::1']) t.truthy(certificate.checkIP(address), address)
  t.truthy(certificate.checkHost('localhost'))
  t.deepEqual(await storedCertificate(path, ['192.0.2.1'], now), moved)

  const later = await storedCertificate(path, ['192.0.2.7'], now + 800 * 86_400_000)
  t.notDeepEqual(later, moved)
  await writeFile(path, later.key.slice(0, 100))
  t.regex((await storedCertificate(path, ['192.0.2.7'], now)).cert, /BEGIN CERTIFICATE/)
})
