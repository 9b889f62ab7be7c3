import test, { type ExecutionContext } from 'ava'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import type { ChatTemplate } from '../../src/compute/data/chat/chat-template.ts'
import { random } from '../../src/core/math/random.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import type { Escalation } from '../../src/serve/escalation/escalation.ts'
import { Sureness } from '../../src/serve/escalation/sureness.ts'
import { ModelServer, type ModelServerInit } from '../../src/serve/model-server.ts'
import { byName, servedModel } from '../../src/serve/served-model.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { type Layout, layoutFaults, SCREENS } from '../support/layout.ts'
import { clickInMail } from '../support/remote-page.ts'
import { reservedPort } from '../support/reserved-port.ts'
import { ScriptedGenerator } from '../support/scripted-generator.ts'
import { ScriptedLargerModels } from '../support/scripted-larger-models.ts'
import { tinyLanguageModel } from '../support/served-model.ts'

/** The page in a real browser and the real service, before a model that writes what a test needs. */

const executable = findChromium()

let browser: Browser
test.before(async () => {
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(async () => {
  await browser?.close()
})

const template: ChatTemplate = messages =>
  `${messages.map(({ role, content }) => `${role[0]}: ${content}`).join('\n')}\na: `

interface StageInit extends Partial<ModelServerInit> {
  chat?: ChatTemplate
  context?: number
  /** The names of further models. */
  adapters?: readonly string[]
  escalation?: Escalation
  browser?: BrowserContextOptions
}

async function stage(
  t: ExecutionContext,
  { chat, context = 1000, adapters = [], escalation, browser: options, ...init }: StageInit = {},
) {
  const generator = new ScriptedGenerator(context)
  const tiny = await tinyLanguageModel()
  const named = (name: string) => servedModel({ ...tiny, name, chat: chat ?? tiny.chat }, generator, escalation)
  const models = byName(...['whale', ...adapters].map(named))
  const components = { clock: systemClock, models, random: random('chat') }
  const serve = async (init: Partial<ModelServerInit>) => {
    const server = new ModelServer(components, { port: 0, ...init })
    t.teardown(() => server.stop())
    return { ...(await server.start()), stop: () => server.stop() }
  }
  const server = await serve({ port: await reservedPort(), ...init })
  const watched = await watchedPage(browser, server.url, options)
  t.teardown(watched.close)
  return {
    ...watched,
    generator,
    server,
    serveAgain: (init: Partial<ModelServerInit>) => serve({ port: server.port, ...init }),
  }
}

const answers = (page: Page) => page.locator('.answer')
const problem = (page: Page) => page.getByRole('alert')
const done = (page: Page, n: number) =>
  page
    .locator('.turn[data-state="last"]')
    .nth(0)
    .and(page.locator(`.turn:nth-of-type(${n})`))
    .waitFor()

async function say(page: Page, text: string): Promise<void> {
  await page.locator('#text').fill(text)
  await page.keyboard.press('Enter')
}

inBrowser('a conversation: answers stream as text, the model reads what was said, and a reload keeps it', async t => {
  const { page, faults, generator } = await stage(t, { chat: template })
  await page.getByRole('heading', { name: 'whale' }).first().waitFor()
  generator.text = 'A <b>whale</b>|, für sure.'
  await page.locator('#text').fill('What')
  await page.keyboard.press('End')
  await page.keyboard.press('Shift+Enter')
  await page.keyboard.type('is it?')
  await page.keyboard.press('Enter')
  await page.getByText('A <b>whale</b>', { exact: true }).waitFor()
  t.is(await page.locator('#text').inputValue(), '')
  generator.goOn()
  await done(page, 1)
  t.deepEqual(await answers(page).allTextContents(), ['A <b>whale</b>, für sure.'])
  t.regex((await page.locator('.figures').textContent())!, /^26 tokens, [\d.]+k? per second, first token after /)
  t.is(await page.locator('#announcements').textContent(), 'A <b>whale</b>, für sure.', 'read out once it is whole')

  await page.reload()
  generator.text = 'Yes.'
  await say(page, 'Really?')
  await done(page, 2)
  t.is(generator.prompts.at(-1), 'u: What\nis it?\na: A <b>whale</b>, für sure.\nu: Really?\na: ')
  generator.text = 'No.'
  await page.getByRole('button', { name: 'Retry' }).click()
  await page.getByText('No.').first().waitFor()
  t.is(generator.prompts.at(-1), generator.prompts.at(-2))

  await page.getByRole('button', { name: 'New conversation' }).click()
  t.is(await page.locator('.turn').count(), 0)
  t.deepEqual(faults, [])
})

inBrowser('Escape stops an answer where it is, and its place is free', async t => {
  const { page, generator } = await stage(t, { chat: template, places: 1, waiting: 0 })
  generator.text = 'Once| more'
  await say(page, 'Tell')
  await page.getByText('Once', { exact: true }).waitFor()
  await page.keyboard.press('Escape')
  await page.getByText(/stopped/).waitFor()
  t.is(await answers(page).textContent(), 'Once')
  t.true(await page.locator('#text:focus').isVisible(), 'ready for the next question')
  generator.text = 'Twice'
  await say(page, 'Again')
  await page.getByText('Twice').first().waitFor()
})

inBrowser('a model without a chat template continues texts, and of long ones reads the end', async t => {
  const { page, generator } = await stage(t, { context: 64 })
  await page.getByText('This model continues text.').waitFor()
  t.true(await page.getByLabel('Continue a text').isChecked())
  generator.text = ' Some years ago - never mind how long precisely - having little or no money'
  await say(page, 'Call me Ishmael.')
  await page.getByText(/reached the limit/).waitFor()
  t.is(await page.locator('.words').textContent(), 'Call me Ishmael. Some years ago - never mind how long precisely ')
  await page.getByRole('button', { name: 'Continue', exact: true }).click()
  await page.getByText('read the last 30 characters').waitFor()
  t.is(generator.prompts.at(-1), 'never mind how long precisely ')

  await say(page, 'x'.repeat(70))
  await problem(page).getByText('The prompt has 70 tokens: expected at most 63').waitFor()
  await page.getByRole('button', { name: 'Continue from its end' }).click()
  await page.getByText('read the last 32 characters').waitFor()
  t.true(await problem(page).isHidden())
})

inBrowser('a larger model writes on, confirms or corrects, and the page says so', async t => {
  const larger = new ScriptedLargerModels(1000)
  const curve = { margins: [0, 1], agreement: [0.2, 0.9], least: [0.2, 0.5] }
  const escalation = { larger, mode: 'auto', sureness: new Sureness(curve, 0.5) } as const
  const { page, faults, generator } = await stage(t, { chat: template, escalation })
  generator.text = 'It is ~five.'
  larger.writer.text = 'six.'
  await say(page, 'What is it?')
  await page.getByText('large continued, where this model had low confidence').waitFor()
  t.is(await answers(page).textContent(), 'It is six.')

  await page.getByText('Settings').click()
  await page.getByLabel('Larger model').selectOption('confirm')
  generator.text = 'Yes.'
  larger.writer.text = 'Yes.'
  await say(page, 'Really?')
  await page.getByText('Confirmed by large').waitFor()
  generator.text = 'No.'
  larger.writer.text = 'Yes, it is.'
  await say(page, 'Is it?')
  await page.getByText('Corrected by large').waitFor()
  t.is(await page.locator('.draft').last().textContent(), 'No.')
  t.is(await answers(page).last().textContent(), 'YYes, it is.')

  larger.failure = new Error('No larger model is known')
  await say(page, 'And now?')
  await page.getByText('This model answered alone. No larger model is known').waitFor()
  t.is(generator.prompts.at(-1)!.split('\n').at(-3), 'a: YYes, it is.', 'it reads the correction')
  t.deepEqual(faults, [])
})

inBrowser('each problem is one line with a way on: too long, busy, gone, and a new key', async t => {
  const { page, generator, server, serveAgain } = await stage(t, { chat: template, context: 60, places: 1, waiting: 0 })
  generator.text = 'yes'
  await say(page, 'first question')
  await done(page, 1)
  await say(page, 'second question, which is longer')
  await problem(page)
    .getByText(/^The prompt has 64 tokens: expected at most 59/)
    .waitFor()
  await page.getByRole('button', { name: 'Leave out earlier messages' }).click()
  await done(page, 2)
  t.is(generator.prompts.at(-1), 'u: second question, which is longer\na: ')
  await page.getByText('The model reads only what follows.').waitFor()

  generator.text = 'I take| the only place'
  const read = generator.nextPrompt()
  const other = fetch(`${server.url}v1/completions`, { method: 'POST', body: JSON.stringify({ prompt: 'x' }) })
  await read
  await page.getByRole('button', { name: 'New conversation' }).click()
  await say(page, 'third')
  await problem(page)
    .getByText(/^Too many requests are waiting\. Try again in \d/)
    .waitFor()
  generator.goOn()
  await (await other).text()
  generator.text = 'here'
  await page.getByRole('button', { name: 'Try again' }).click()
  await done(page, 1)

  await server.stop()
  await say(page, 'fourth')
  await problem(page)
    .getByText(/^The server does not answer/)
    .waitFor()
  const token = 'k'.repeat(32)
  await serveAgain({ token })
  await page.getByRole('button', { name: 'Try again' }).click()
  await page.getByLabel('Key').fill(token)
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: 'Retry' }).click()
  await done(page, 2)
  t.deepEqual(await answers(page).allTextContents(), ['here', 'here'])
})

inBrowser('the model still reads the earlier turns after a message that was too long by itself', async t => {
  const { page, generator } = await stage(t, { chat: template, context: 60 })
  generator.text = 'yes'
  await say(page, 'first')
  await done(page, 1)
  await say(page, 'x'.repeat(70))
  await page.getByRole('button', { name: 'Leave out earlier messages' }).click()
  await page.getByRole('button', { name: 'Edit it' }).click()
  await say(page, 'short')
  await done(page, 2)
  t.is(generator.prompts.at(-1), 'u: first\na: yes\nu: short\na: ')
})

inBrowser('an answer that its server cut off says so, and the page notices that the server is back', async t => {
  const { page, server, serveAgain } = await stage(t, { chat: template })
  await page.getByRole('heading', { name: 'whale' }).first().waitFor()
  await server.stop()
  // A server that is killed ends its stream without a last event.
  await page.route('**/completions', route => route.fulfill({ body: 'data: {"choices":[{"text":"Once"}]}\n\n' }))
  await say(page, 'Tell')
  await problem(page).getByText('does not answer').waitFor()
  await serveAgain({})
  await problem(page).getByText('The server answers again.').waitFor()
  await page.reload()
  t.is(await page.locator('.figures').textContent(), 'This answer was cut off')
})

inBrowser('the conversation is one centred column in text of full size, above the field', async t => {
  const { page, generator } = await stage(t, { chat: template, adapters: ['a-run-with-a-rather-long-name-'.repeat(3)] })
  const column = { desktop: [600, 760], phone: [370, 390] } as const
  const faults = async (layout: Layout) => {
    const found: string[] = []
    for (const screen of ['desktop', 'phone'] as const) {
      await page.setViewportSize(SCREENS[screen])
      const frame: Layout = {
        main: { centred: true, width: column[screen], below: '.top' },
        '.bottom': { centred: true, width: column[screen], below: 'main' },
        '#text': { text: [14], inSight: true },
        '#go': { width: [32], height: [32], inSight: true, rightOf: '#text' },
        '#models': { inSight: true, below: '#text' },
      }
      found.push(...(await layoutFaults(page, { ...frame, ...layout })))
    }
    return found
  }
  await page.locator('#models').waitFor()
  t.deepEqual(await faults({ '#model': { text: [20], centred: true, inSight: true } }), [])
  generator.text = 'A whale is a mammal. '.repeat(8)
  await say(page, 'What is it?')
  await done(page, 1)
  const turn: Layout = {
    '.question': { text: [14], inSight: true },
    '.answer': { text: [14], centred: true, inSight: true, below: '.question' },
    '.turn footer': { text: [11], below: '.answer' },
    '#new': { inSight: true, rightOf: 'h1' },
  }
  t.deepEqual(await faults(turn), [])
})

inBrowser('an answer outlasts a retry that fails or is cut off, and a cleared conversation comes back', async t => {
  const { page, generator, server, serveAgain } = await stage(t, { chat: template })
  generator.text = 'First.'
  await say(page, 'Tell')
  await done(page, 1)
  await server.stop()
  await page.getByRole('button', { name: 'Retry' }).click()
  await problem(page).waitFor()
  t.is(await answers(page).textContent(), 'First.')

  await serveAgain({})
  generator.text = 'Sec|ond.'
  await page.getByRole('button', { name: 'Try again' }).click()
  await page.getByText('Sec', { exact: true }).waitFor()
  await page.reload()
  t.is(await answers(page).textContent(), 'First.')

  await page.getByRole('button', { name: 'New conversation' }).click()
  await page.reload()
  await page.getByRole('button', { name: 'Bring back the last conversation' }).click()
  t.deepEqual(await page.locator('.words').allTextContents(), ['TellFirst.'])
})

inBrowser('draft, settings and adapter outlast a reload and Back, and are what is sent', async t => {
  const { page, server } = await stage(t, { chat: template, adapters: ['support'] })
  await page.getByRole('combobox', { name: /^Model/ }).selectOption('support')
  await page.getByText('Settings').click()
  await page.locator('#temperature').fill('1.7')
  await page.locator('#length').fill('7')
  await page.locator('#text').fill('Half a thought')
  await page.reload()
  await page.goto(`${server.url}health`)
  await page.goBack()
  await page.getByRole('heading', { name: 'support' }).first().waitFor()
  t.is(await page.locator('#temperature-shown').textContent(), '1.7')
  const request = page.waitForRequest('**/completions')
  await page.getByRole('button', { name: 'Send' }).click()
  const messages = [{ role: 'user', content: 'Half a thought' }]
  t.like((await request).postDataJSON(), { model: 'support', temperature: 1.7, max_tokens: 7, messages })
  await page.getByText('Written by support').waitFor()
  await page.reload()
  t.is(await page.locator('#text').inputValue(), '')
})

inBrowser('a double click sends once, and a length of 0 is shown to be wrong but does not block Stop', async t => {
  const { page, generator } = await stage(t, { chat: template })
  generator.text = 'Once| more'
  await page.locator('#text').fill('Tell')
  await page.locator('#go').dblclick()
  t.is(await page.locator('#go').getAttribute('aria-label'), 'Stop')
  await page.getByText('Once', { exact: true }).waitFor()
  await page.getByText('Settings').click()
  await page.locator('#length').fill('0')
  await page.getByText('Settings').click()
  await page.getByRole('button', { name: 'Stop' }).click()
  await page.getByText(/stopped/).waitFor()
  await say(page, 'Again')
  t.true(await page.locator('#length:focus').isVisible())
  t.is(await page.locator('.turn').count(), 1)
  t.is(await page.locator('#text').inputValue(), 'Again')
})

inBrowser('a link in webmail opens the chat, and the same link mends a lost cookie', async t => {
  const { page, generator, server } = await stage(t, { chat: template, token: 'k+/='.repeat(8) })
  await page.getByRole('heading', { name: 'whale' }).first().waitFor()
  await page.context().clearCookies()
  await clickInMail(page, server.url)
  await page.getByRole('heading', { name: 'whale' }).first().waitFor()
  await page.context().clearCookies()
  generator.text = 'Here.'
  await say(page, 'Anybody?')
  await problem(page).getByText('no longer has the key').waitFor()
  await page.getByLabel('Key').fill(server.url)
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: 'Retry' }).click()
  await page.locator('.figures', { hasText: 'token' }).waitFor()
  t.is(await page.locator('.words').textContent(), 'Anybody?Here.')
})
