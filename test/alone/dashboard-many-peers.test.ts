// Tier: alone, because its 18 peers share one thread.
import { join } from 'node:path'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { layoutFaults } from '../support/layout.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runFolder } from '../support/run-folder.ts'

const PEERS = 18
const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--backend', 'cpu', '--threads', '1']

inBrowser(`a real swarm of ${PEERS} peers opens on its distribution, and ends with that of its result`, async t => {
  const { folder, yaml, text } = await runFolder(t, {
    model: { layers: 1, width: 16, heads: 2, context: 16 },
    steps: 30,
    heartbeat: { interval: 2, timeout: 120 },
  })
  const site = (i: number) => ['--name', `site-${i}`, '-d', join(folder, 'run', `${i}`), ...LOCAL]
  const founder = murmurInProcess('start', yaml, '--wait-for', `${PEERS}`, ...site(0))
  const invitation = await founder.printed(/(?<=join ')[^']+/)
  // All peers share this thread, so on a busy machine the founder answers late.
  const joiners = Array.from({ length: PEERS - 1 }, (_, i) =>
    murmurInProcess('join', invitation, '--data', text, '--wait-timeout', '10m', ...site(i + 1)),
  )
  const peers = [founder, ...joiners]
  t.teardown(() => Promise.allSettled(peers.map(peer => peer.stop())).then(() => {}))
  await Promise.all(peers.map(({ ended }) => ended))

  const server = murmurInProcess('dashboard', join(folder, 'run'), '--port', '0')
  t.teardown(() => server.stop().then(() => {}))
  const browser = await launchChromium(findChromium()!)
  t.teardown(() => browser.close())
  const { page, faults } = await watchedPage(browser, await server.printed(/http:\S+/), { reducedMotion: 'reduce' })
  await page.locator('body[data-settled] #overview .histogram').first().waitFor()
  t.regex((await page.locator('#verdict .headline').textContent())!, new RegExp(`^Finished: ${PEERS} peers`))
  t.regex(
    (await page.locator('#overview .histogram').first().getAttribute('aria-label'))!,
    new RegExp(`of ${PEERS} peers`),
  )
  t.deepEqual(await page.locator('#overview h2:visible').allTextContents(), [
    'Loss',
    'Validation loss',
    'Step',
    'Consensus',
    'Partners',
  ])
  const inSight = { inSight: true }
  t.deepEqual(
    await layoutFaults(page, { '#sky': inSight, '#overview section': inSight, '#result-distribution': inSight }),
    [],
  )
  t.deepEqual(faults, [])

  // All peers compute the same starting model from the run's seed, so none has fetched the founder's.
  const { stdout } = await murmurInProcess('report', join(folder, 'run', '0')).ended
  t.regex(stdout, /site-1 \(.*\): member/)
  t.notRegex(stdout, /fetched \d+ B of parameters/)
})
