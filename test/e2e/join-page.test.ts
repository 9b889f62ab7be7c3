import test, { type ExecutionContext } from 'ava'
import type { Browser } from 'playwright-core'
import { errorBody } from '../../src/http/http-server.ts'
import { findChromium, launchChromium, type PageOptions } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { joinStage, someProgress, someRun } from '../support/join-stage.ts'
import { type Layout, layoutFaults, SCREENS } from '../support/layout.ts'
import { type StandInWebServer, standInWebServer } from '../support/stand-in-web-server.ts'

/** The page that opens from a link, in a real browser, before a peer that says what a test needs. */

const executable = findChromium()

const invitation = { peer: '12D3KooWSynthetic', name: 'ada', admission: '0123456789abcdef0123456789abcdef' }

let browser: Browser
let server: StandInWebServer
test.before(async () => {
  if (executable === undefined) return
  ;[browser, server] = await Promise.all([launchChromium(executable), standInWebServer()])
})
test.beforeEach(() => server?.invite(invitation))
test.after.always(async () => {
  await browser?.close()
  await server?.stop()
})

async function stage(t: ExecutionContext, options?: PageOptions) {
  const opened = await joinStage(browser, server.url, options)
  t.teardown(opened.close)
  return opened
}

inBrowser('one button joins the swarm of the link; then the page shows progress, and lets go', async t => {
  const { page, faults, say, heard } = await stage(t)
  const { port } = new URL(server.url)
  t.is((await heard('look')).invitation, `/ip4/127.0.0.1/tcp/${port}/ws/p2p/${invitation.peer}#${invitation.admission}`)
  await page.getByRole('heading', { name: 'Invited by ada' }).waitFor()

  await say({ type: 'run', run: someRun }, { type: 'state', state: 'ready' })
  await page.getByRole('heading', { name: 'Help train tiny-shakespeare' }).waitFor()
  await page.getByText('6.40 MB').waitFor()
  await page.getByRole('button', { name: 'Start training' }).click()
  await heard('join')

  await say({ type: 'state', state: 'training' }, { type: 'progress', progress: someProgress })
  await page.getByText('This device and 4 others').waitFor()
  await page.getByText('18%').waitFor()
  await page.getByRole('button', { name: 'Pause' }).click()
  t.is((await heard('pause')).reason, 'person')
  await say({ type: 'state', state: 'paused' })
  await page.getByRole('button', { name: 'Go on' }).click()
  await heard('resume')
  await page.getByRole('button', { name: 'Leave' }).click()
  await heard('leave')
  await say({ type: 'state', state: 'left' })
  await page.getByText('This device trained on 262k tokens. Thank you!').waitFor()
  t.deepEqual(faults, [])
})

const ready = [
  { type: 'run', run: someRun },
  { type: 'state', state: 'ready' },
] as const

inBrowser('a run that is complete is not paused, and its page has the result and the model', async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  await page.getByRole('button', { name: 'Start training' }).click()
  await heard('join')
  await say({ type: 'state', state: 'training' }, { type: 'progress', progress: someProgress })
  await page.getByRole('link', { name: 'Chat with the model' }).waitFor()
  await say({ type: 'state', state: 'finished' }, { type: 'written', text: 'Call me' })
  await page.getByText('The run is complete.').waitFor()
  t.false(await page.getByRole('button', { name: 'Go on' }).isVisible())
  t.false(await page.getByRole('link', { name: 'Chat with the model' }).isVisible(), 'its server has ended')
  t.regex((await page.locator('#result').textContent())!, /is 2\.4500, from 3\.1000 .* ask ada\.$/)
  await page.getByLabel('The beginning of a text').fill('The whale')
  await page.keyboard.press('Enter')
  t.is((await heard('write', 3)).prompt, 'The whale')
})

inBrowser("a page whose model did not become the run's does not call it the final one", async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready, { type: 'progress', progress: someProgress }, { type: 'written', text: 'Call me' })
  for (const [outcome, text] of [
    ['earlier', 'The run keeps an earlier model'],
    ['apart', "did not become the run's"],
  ] as const) {
    await say({ type: 'state', state: 'finished', outcome })
    await page.locator('#result').getByText(text).waitFor()
    t.notRegex(await page.locator('main').ariaSnapshot(), /final model/)
  }
  t.notRegex(await page.locator('main').ariaSnapshot(), /is complete/)
})

inBrowser('a page that is left alone says so, and does not join another run by itself', async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  await page.getByRole('button', { name: 'Start training' }).click()
  await say({ type: 'state', state: 'training' }, { type: 'progress', progress: { ...someProgress, peers: 1 } })
  await page.getByText('No other device is here.').waitFor()
  await say({ type: 'failed', error: { code: 'PEER_UNREACHABLE', message: '', details: {} } })
  await page.getByText('Training is paused.').waitFor()
  await page.getByRole('button', { name: 'Try again' }).click()
  await heard('look', 2)
  await say({ type: 'run', run: { ...someRun, id: 'another', name: 'whales' } }, { type: 'state', state: 'ready' })
  await page.getByRole('button', { name: 'Start training' }).waitFor()
  t.is(await page.locator('#status').textContent(), 'Invited by ada')
})

inBrowser("a page that had files asks for them after a reload, before it takes the swarm's text", async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  await page.locator('#pick').setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('Dear') })
  await page.locator('#files li').waitFor()
  await Promise.all([page.waitForEvent('worker'), page.reload()])
  await heard('look')
  await say(...ready)
  await page.locator('#next').waitFor()
  t.is(await page.locator('#next').textContent(), 'Choose text files')
  await page.getByRole('button', { name: "Use the swarm's text instead" }).click()
  await page.getByRole('button', { name: 'Start training' }).click()
  t.is((await heard('join')).settings.files.length, 0)
})

inBrowser('a device on battery is asked first, and trains once it is plugged in', async t => {
  const device = `
    const battery = Object.assign(new EventTarget(), { charging: false })
    navigator.getBattery = async () => battery
    window.plugIn = () => { battery.charging = true; battery.dispatchEvent(new Event('chargingchange')) }`
  const { page, say, heard } = await stage(t, { device })
  await heard('look')
  await say(...ready)
  await page.getByRole('button', { name: 'Start training' }).click()
  await page.getByText('This device runs on battery.').waitFor()
  await page.getByRole('button', { name: 'Train on battery' }).waitFor()
  await page.getByRole('button', { name: 'Not now' }).click()
  await page.getByRole('button', { name: 'Start training' }).click()
  await page.evaluate('plugIn()')
  await heard('join')
  t.pass()
})

inBrowser('own files are trained on, listed, and removed; what is no text is left out', async t => {
  const { page, faults, say, heard } = await stage(t)
  await heard('look')
  await say({ type: 'run', run: { ...someRun, text: false } }, { type: 'state', state: 'ready' })
  await page.getByRole('button', { name: 'Choose text files' }).waitFor()
  await page.locator('#pick').setInputFiles([
    { name: 'letters.txt', mimeType: 'text/plain', buffer: Buffer.from('Dear <b>Ada</b>, '.repeat(100)) },
    { name: 'notes.md', mimeType: 'text/markdown', buffer: Buffer.from('one\ntwo') },
    { name: 'photo.jpg', mimeType: 'image/jpeg', buffer: Buffer.alloc(100) },
  ])
  await page.getByText('These files are not text and were skipped: photo.jpg').waitFor()
  await page.getByRole('button', { name: 'Remove notes.md' }).click()
  t.deepEqual(await page.locator('#files li').allTextContents(), ['letters.txt1.70 kB'])
  await page.getByRole('button', { name: 'Start training' }).click()
  const { settings } = await heard('join')
  t.is(settings.files.length, 1)
  t.false(settings.sharesScores)
  await say({ type: 'progress', progress: { ...someProgress, skipped: ['Skipped 1 duplicate document'] } })
  await page.getByText('Skipped 1 duplicate document').waitFor()
  await say({ type: 'failed', error: { code: 'DATA_INVALID', message: 'letters.txt: invalid UTF-8', details: {} } })
  await heard('look', 2) // a real peer answers only when asked
  await say({ type: 'state', state: 'ready' })
  await page.getByRole('button', { name: 'Start training' }).waitFor()
  t.true(await page.getByText('letters.txt: invalid UTF-8').isVisible())
  t.deepEqual(faults, [])
})

inBrowser('a failure says what to do, and the device goes on by itself once it has passed', async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  await page.getByRole('button', { name: 'Start training' }).click()
  await heard('join')
  await say({ type: 'failed', error: { code: 'PEER_UNREACHABLE', message: '', details: {} } })
  await page.getByRole('alert').getByText('does not answer').waitFor()
  await page.getByRole('button', { name: 'Try again' }).click()
  await page.getByText('Asking the swarm').waitFor()
  await heard('look', 2)
  await say({ type: 'state', state: 'ready' })
  await page.getByRole('heading', { name: 'Joining tiny-shakespeare' }).waitFor()
  t.false(await page.getByRole('alert').first().isVisible())
})

inBrowser('a page of a bootstrap node asks for an invitation', async t => {
  server.invite({ peer: invitation.peer, name: 'meeting-point' })
  const { page, heard } = await stage(t)
  await page.getByLabel('Invitation').fill(`/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo#${invitation.admission}`)
  await page.getByRole('button', { name: 'Open' }).click()
  t.true((await heard('look')).invitation.endsWith(`/p2p/${invitation.peer}#${invitation.admission}`))
})

inBrowser('a page that is suspended says goodbye, and returns with it', async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  await page.getByRole('button', { name: 'Start training' }).click()
  await heard('join')
  await page.evaluate(`document.dispatchEvent(new Event('freeze'))`)
  t.is((await heard('pause')).reason, 'hidden')
  await page.evaluate(`document.dispatchEvent(new Event('resume'))`)
  await heard('resume')
})

inBrowser('the statement follows the files and the choice to share their scores, and so does the peer', async t => {
  const { page, say, heard } = await stage(t)
  await heard('look')
  await say(...ready)
  const [sent, withheld] = [page.locator('#sent'), page.locator('#withheld')]
  await sent.getByText('scores').waitFor()
  await page.locator('#pick').setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('Dear') })
  await withheld.getByText('Of your files').waitFor()
  t.notRegex((await sent.textContent())!, /size|scores/)
  t.regex((await withheld.textContent())!, /size of the text, the model's scores/)
  await page.getByLabel('Let the others see').check()
  t.regex((await sent.textContent())!, /size of the text; the model's scores/)
  t.notRegex((await withheld.textContent())!, /size|scores/)
  await page.getByRole('button', { name: 'Start training' }).click()
  t.true((await heard('join')).settings.sharesScores)
})

inBrowser('a volunteer sees each question, and its answers do not cover files added later', async t => {
  const { page, say, heard } = await stage(t)
  const pick = async (name: string) => {
    await page.locator('#pick').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from('PIN 4711') })
    await page.locator('#files').getByText(name).waitFor()
  }
  const press = (name: string) => page.getByRole('button', { name }).click()
  const answers = async (count: number) => {
    const { redacts, acceptsExposure } = (await heard('join', count)).settings
    return [redacts, acceptsExposure]
  }
  const more = [{ situation: 'It is public.', question: 'Take part?', flag: '--accept-exposure' }]
  const details = { situation: 'It has a PIN.', question: 'Replace it?', flag: '--redact', more }
  const ask = async (looks: number) => {
    await say({ type: 'failed', error: { code: 'ANSWER_NEEDED', message: '', details } })
    await heard('look', looks)
    await say(...ready)
    await page.getByText('It has a PIN. Replace it?').waitFor()
  }
  await heard('look')
  await say(...ready)
  await pick('a.txt')
  await press('Start training')
  await heard('join')
  await ask(2)
  for (const screen of Object.values(SCREENS)) {
    await page.setViewportSize(screen)
    const parts = ['#file-issue', '#file-choices :first-child', '#file-choices :last-child']
    t.deepEqual(await layoutFaults(page, Object.fromEntries(parts.map(part => [part, { inSight: true }]))), [])
  }
  await press('Train on the details')
  await press('Cancel')
  await press('Start training')
  t.deepEqual(await answers(2), [undefined, undefined])
  await ask(3)
  await press('Train on placeholders')
  await press('Take part')
  t.deepEqual(await answers(3), [true, true])
  await pick('b.txt')
  t.deepEqual(await answers(4), [undefined, undefined])
})

inBrowser('a lost cookie and a link that has ended are named', async t => {
  const { page, heard } = await stage(t)
  await heard('look')
  for (const [status, text] of [
    [401, "no longer has the link's key"],
    [403, 'It was revoked.'],
  ] as const) {
    await page.route('**/invitation.json', route => route.fulfill({ status, json: errorBody('NO', 'It was revoked') }))
    await page.reload()
    await page.getByRole('alert').getByText(text).waitFor()
    t.is(await page.getByRole('button', { name: 'Load again' }).isVisible(), status === 401)
  }
})

inBrowser('offer, progress and result are one centred column, with the next thing to do in sight', async t => {
  const { page, say, heard } = await stage(t)
  const column = { desktop: [440, 560], phone: [370, 390] } as const
  const check = async (scene: string, layout: Layout) => {
    for (const screen of ['desktop', 'phone'] as const) {
      await page.setViewportSize(SCREENS[screen])
      const frame: Layout = {
        main: { centred: true, width: column[screen], below: '.top' },
        '#name': { text: [22], centred: true, inSight: true },
        '#status': { text: [14], inSight: true, below: '#name' },
      }
      t.deepEqual(await layoutFaults(page, { ...frame, ...layout }), [], scene)
    }
  }
  const button = { text: [14], height: [40], inSight: true } as const
  await heard('look')
  await say(...ready)
  await page.getByText('6.40 MB').waitFor()
  await check('offer', {
    '#cost': { centred: true, inSight: true, below: '.sky' },
    '#cost dd': { text: [17] },
    '#sent': { text: [12.5], inSight: true, below: '#cost' },
    '#withheld': { text: [12.5], inSight: true, below: '#sent' },
    '#next': { ...button, centred: true, below: '#withheld' },
  })
  await page.getByRole('button', { name: 'Start training' }).click()
  const progress = { type: 'progress', progress: someProgress } as const
  await say({ type: 'state', state: 'training' }, progress, progress, { type: 'written', text: 'Call me Ishmael.' })
  await page.getByText('Call me Ishmael.').waitFor()
  await check('training', {
    '#figures': { centred: true, inSight: true, below: '.sky' },
    '#figures dd': { text: [17] },
    '#sample': { text: [14], inSight: true, below: '#figures' },
    '#curve': { height: [70], below: '#sample' },
    '#next': button,
    '#leave': { ...button, rightOf: '#next' },
  })
  await say({ type: 'state', state: 'finished' })
  await page.locator('#result').waitFor()
  await check('result', {
    '#result': { text: [14], inSight: true, below: '.sky' },
    '#prompt': { text: [14], width: [200], inSight: true, below: '#figures' },
    '#sample-text': { text: [14], inSight: true, below: '#prompt' },
  })
})
