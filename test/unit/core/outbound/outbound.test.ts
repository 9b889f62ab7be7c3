import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { inspect } from 'node:util'
import test from 'ava'
import { openDirectly, openTunnel } from '../../../../src/core/outbound/open-socket.ts'
import { configuredProxy, proxyFor } from '../../../../src/core/outbound/proxy-rule.ts'
import { startTls } from '../../../../src/core/outbound/start-tls.ts'
import { fileWith } from '../../../support/data-files.ts'
import { forward, mockProxy, served, tlsFront } from '../../../support/mock-proxy.ts'
import { reservedPort } from '../../../support/reserved-port.ts'

const { signal } = new AbortController()
const echo = () => createServer(socket => socket.pipe(socket))

test('proxy variables are read as people write them', t => {
  const read = (HTTPS_PROXY: string) => configuredProxy({ HTTPS_PROXY, ALL_PROXY: 'socks5h://other' })
  for (const text of ['gate.example:8080', 'HTTP://gate.example:8080/', ' "http://gate.example:8080"\r']) {
    t.like(read(text), { kind: 'http', host: 'gate.example', port: 8080 })
  }
  for (const login of ['AD%5Cme:p%40%23%2F%3A%25', 'AD\\me:p@#/:%']) {
    t.like(read(`https://${login}@[::1]`), { host: '::1', port: 443, login: { user: 'AD\\me', password: 'p@#/:%' } })
  }
  t.like(read(''), { kind: 'socks', host: 'other', port: 1080 })
  t.is(configuredProxy({ https_proxy: 'a', HTTPS_PROXY: 'b' })?.host, 'a')
  t.is(configuredProxy({ HTTP_PROXY: 'a' }), undefined)
  for (const text of ['ftp://me:s3cret@proxy', 'me:s3cret', 'me:s3cret@proxy:99999']) {
    t.notRegex(inspect(t.throws(() => read(text), { message: /HTTPS_PROXY/ })), /s3cret/)
  }
})

test('NO_PROXY takes domains, ports and networks', t => {
  const env = {
    ALL_PROXY: 'proxy',
    NO_PROXY: 'A.test, .b.test,*.c.test,d.test:443,e.test:80,10.0.0.0/8,::1,[fd00::1]:443,0.1,1.0.0.0/',
  }
  const direct = ['a.test', 'x.a.test', 'b.test', 'x.c.test', 'd.test', '10.1.2.3', '::1', 'fd00::1']
  const all = [...direct, 'xa.test', 'e.test', '192.168.0.1', 'fd00::2']
  t.deepEqual(
    all.filter(host => !proxyFor({ host, port: 443 }, env)),
    direct,
  )
  t.is(proxyFor({ host: 'any', port: 1 }, { ...env, no_proxy: '*' }), undefined)
})

test('tunnels lead through HTTP, HTTPS and SOCKS proxies, and failures name their step', async t => {
  const target = { host: 'only-the-proxy.test', port: await served(t, echo()) }
  const http = await mockProxy(t)
  const https = await tlsFront(t, '127.0.0.1', http.port)
  const socksServer = createServer(async socket => {
    const replyTo = async (wanted: string, ...reply: number[]) => {
      const [asked] = await once(socket, 'data')
      socket.write(Buffer.from(asked.includes(wanted) ? reply : reply.with(1, 1)))
    }
    await replyTo('', 5, 2)
    await replyTo('right', 1, 0)
    await replyTo(target.host, 5, 0, 0, 1, 0, 0, 0, 0, 0, 0)
    forward(socket, target.port)
  })
  const socks = await served(t, socksServer)
  const env = { SSL_CERT_FILE: fileWith('ca.pem', https.cert) }
  const open = (start: string, port: number, to = target) =>
    openTunnel(configuredProxy({ ALL_PROXY: `${start}127.0.0.1:${port}` })!, to, env, signal)
  for (const [start, port] of Object.entries({ '': http.port, 'https://': https.port, 'socks5://me:right@': socks })) {
    const socket = await open(start, port)
    socket.write('hello')
    t.is(String(await once(socket, 'data')), 'hello')
  }
  const refused = await t.throwsAsync(open('socks5://me:s3cret@', socks))
  t.like(refused, { step: 'password' })
  t.notRegex(inspect(refused, { depth: 9 }), /s3cret/)
  t.like(await t.throwsAsync(open('', await reservedPort())), { step: 'proxy' })
  for (const [step, status] of Object.entries({ proxy: 403, password: 407, peer: 503 })) {
    t.like(await t.throwsAsync(open('', (await mockProxy(t, status)).port)), { step })
  }
  await t.throwsAsync(open('', http.port, { ...target, host: 'a\r\nb' }), { message: /malformed/ })
})

test('SSL_CERT_FILE is read in the forms that Windows saves, and names are checked', async t => {
  const { port, cert } = await tlsFront(t, 'relay.test', await served(t, echo()))
  const secure = async (content: string | Buffer, host = 'relay.test') =>
    startTls(
      await openDirectly({ host: '127.0.0.1', port }, signal),
      host,
      { SSL_CERT_FILE: fileWith('ca.crt', content) },
      signal,
    )
  const forms = [
    `\ufeff${cert.replaceAll('\n', '\r\n')}`,
    Buffer.from(`\ufeff${cert}`, 'utf16le'),
    new X509Certificate(cert).raw,
  ]
  for (const content of forms) t.true((await secure(content)).authorized)
  await t.throwsAsync(secure(cert, 'other.test'), { message: /for another name/ })
  await t.throwsAsync(secure('<html>'), { message: /not trusted.*does not hold certificates/ })
})
