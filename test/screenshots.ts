import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { findChromium, launchChromium, watchedPage } from './support/browser.ts'
import { standInDashboard } from './support/stand-in-dashboard.ts'
import { type SyntheticSwarmInit, syntheticSwarm } from './support/synthetic-swarm.ts'

/**
 * Pictures of the dashboard, to look at after a change of the page:
 *
 *     npx node test/screenshots.ts <folder> [<part of a name>]   a made-up swarm in every state, at every size
 *     npx node test/screenshots.ts docs/images <address>         a running dashboard, as the manual shows it
 */

const SIZES = { phone: [360, 740], laptop: [1280, 800], desktop: [1920, 1080] } as const
const THEMES = ['light', 'dark'] as const
type Theme = (typeof THEMES)[number]
const BEGIN = Date.UTC(2026, 0, 1, 12)
const MINUTE = 60_000
/** For the layout to settle and for exchanges to be on their way. */
const SETTLE_MS = 2500

interface Scene extends Partial<SyntheticSwarmInit> {
  /** Where in the run it is looked at. */
  hash?: string
  /** How long it lasts, or has lasted so far. @default 3 */
  minutes?: number
}

const scenes: Readonly<Record<string, Scene>> = {
  healthy: {},
  'one-lost': { lostAt: { 1: BEGIN + 2 * MINUTE } },
  'two-lost': { lostAt: { 1: BEGIN + 2 * MINUTE, 3: BEGIN + 2.5 * MINUTE } },
  returned: { lostAt: { 1: BEGIN + 2 * MINUTE }, backAt: { 1: BEGIN + 2.6 * MINUTE } },
  finished: {
    mode: 'replay',
    minutes: 7,
    hash: `#at=${BEGIN + 7 * MINUTE}`,
    leftAt: Object.fromEntries([0, 1, 2, 3, 4].map(i => [i, BEGIN + 6.9 * MINUTE])),
  },
  'finished-one-lost': {
    mode: 'replay',
    minutes: 7,
    hash: `#at=${BEGIN + 7 * MINUTE}`,
    lostAt: { 2: BEGIN + 2 * MINUTE },
    leftAt: Object.fromEntries([0, 1, 3, 4].map(i => [i, BEGIN + 6.9 * MINUTE])),
  },
  replayed: { mode: 'replay' },
  selected: { hash: '#peer=12D3KooWSynthetic00003&colour=loss' },
  many: { peers: 400 },
  empty: { peers: 0 },
}

async function shoot(browser: Browser, url: string, path: string, size: keyof typeof SIZES, colorScheme: Theme) {
  const [width, height] = SIZES[size]
  const { page, faults, close } = await watchedPage(browser, url, { viewport: { width, height }, colorScheme })
  await page.locator('#sky[data-peers], #empty:not([hidden])').first().waitFor()
  await page.waitForTimeout(SETTLE_MS)
  await page.screenshot({ path: `${path}.png` })
  for (const fault of faults) console.error(`${path}: ${fault}`)
  await close()
}

async function shootScene(browser: Browser, folder: string, name: string, wanted: string): Promise<void> {
  const { hash = '', minutes = 3, ...init } = scenes[name]!
  const mode = init.mode ?? 'live'
  const swarm = syntheticSwarm({ peers: 5, from: BEGIN, reach: 2, exchangesPerSecond: 6, ...init, mode })
  const started = Date.now()
  const end = () => BEGIN + minutes * MINUTE + (mode === 'live' ? Date.now() - started : 0)
  const server = await standInDashboard({ swarm, mode, end })
  for (const size of Object.keys(SIZES) as (keyof typeof SIZES)[]) {
    for (const theme of THEMES) {
      const file = `${name}-${size}-${theme}`
      if (file.includes(wanted)) await shoot(browser, server.url + hash, join(folder, file), size, theme)
    }
  }
  await server.close()
}

const [folder, what = '', ...rest] = process.argv.slice(2)
const executable = findChromium()
if (folder === undefined || rest.length > 0 || executable === undefined) {
  console.error('Expected a folder, and a Chromium (apt-get install chromium, or set CHROMIUM)')
  process.exit(2)
}
await mkdir(folder, { recursive: true })
const browser = await launchChromium(executable)
if (what.startsWith('http')) {
  for (const theme of THEMES) await shoot(browser, what, join(folder, `dashboard-${theme}`), 'laptop', theme)
} else {
  for (const name of Object.keys(scenes)) await shootScene(browser, folder, name, what)
}
await browser.close()
