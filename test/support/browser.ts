import { existsSync } from 'node:fs'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'

/** The headless shell is Chromium without its user interface, and takes half the processor time. */
const PLACES = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'].map(
  name => `/usr/bin/${name}`,
)

/** Where a Chromium is: `CHROMIUM`, or one of the usual places; undefined if there is none. */
export function findChromium(): string | undefined {
  return [process.env.CHROMIUM ?? '', ...PLACES].find(path => path !== '' && existsSync(path))
}

/** WebGPU on SwiftShader, which needs no GPU. */
const WEBGPU = ['--enable-unsafe-webgpu', '--use-webgpu-adapter=swiftshader']

const NO_UDP = '--force-webrtc-ip-handling-policy=disable_non_proxied_udp'

/**
 * @param webgpu lets pages compute on a GPU, in software. @default false
 * @param webrtc lets pages bind to all addresses, so it needs a network namespace. @default false
 */
export function launchChromium(executablePath: string, { webgpu = false, webrtc = false } = {}): Promise<Browser> {
  const quiet = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run']
  return chromium.launch({
    executablePath,
    headless: true,
    // Ava ends a test that hangs by this signal. With Playwright's handler the process would live on, and ava would wait for ever.
    handleSIGTERM: false,
    args: ['--no-sandbox', ...(webgpu ? WEBGPU : ['--disable-gpu']), ...(webrtc ? [] : [NO_UDP]), ...quiet],
  })
}

/** Sends a signal to the processes in which a browser runs its pages and their workers. */
export async function signalPages(browser: Browser, signal: NodeJS.Signals): Promise<void> {
  const session = await browser.newBrowserCDPSession()
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  for (const { id } of processInfo.filter(({ type }) => type === 'renderer')) process.kill(id, signal)
}

export interface WatchedPage {
  readonly page: Page
  /** Errors on the console, errors thrown, requests to anybody but the page's own server. */
  readonly faults: readonly string[]
  close(): Promise<void>
}

/** Chromium's warning when a page asks whether there is a GPU. */
const NO_GPU = 'No available adapters.'

export interface PageOptions extends BrowserContextOptions {
  /** Runs before the page's own scripts: what another device's browser would say. */
  device?: string
}

/** Opens an address in a context of its own and notes whatever goes wrong. */
export async function watchedPage(
  browser: Browser,
  url: string,
  { device = '', ...options }: PageOptions = {},
): Promise<WatchedPage> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ...options })
  await context.addInitScript(device)
  context.setDefaultTimeout(0) // a busy machine is slow, not broken; ava ends what hangs
  const page = await context.newPage()
  const faults: string[] = []
  const { origin } = new URL(url)
  page.on('console', message => {
    if (message.text() === NO_GPU) return
    if (message.type() === 'error' || message.type() === 'warning') faults.push(`console: ${message.text()}`)
  })
  page.on('pageerror', error => faults.push(`thrown: ${error.message}`))
  page.on('request', request => {
    if (new URL(request.url()).origin !== origin && !request.url().startsWith('data:'))
      faults.push(`request: ${request.url()}`)
  })
  await page.goto(url)
  return { page, faults, close: () => context.close() }
}
