import { execFile, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import type { Browser, Page } from 'playwright-core'
import { type PageOptions, watchedPage } from '../support/browser.ts'

const MURMUR = join(import.meta.dirname, '../../bin/murmur.js')

/** The runs that pictures show stay here, because training takes far longer than looking. */
const RUNS = 'runs/pictures'

/** What a file in `pages/` gets to make its pictures with. Its servers end when it is disposed of. */
export class Camera implements Disposable {
  readonly #browser: Browser
  readonly #folder: string
  readonly #servers = new DisposableStack()

  constructor(browser: Browser, folder: string) {
    this.#browser = browser
    this.#folder = folder
  }

  /** Returns the directory of a run, which a murmur command trains unless it is there already. */
  async trained(name: string, args: readonly string[]): Promise<string> {
    const directory = join(RUNS, name)
    if (existsSync(directory)) return directory
    const draft = `${directory}-unfinished`
    await rm(draft, { recursive: true, force: true })
    await promisify(execFile)(process.execPath, [MURMUR, ...args, '--directory', draft], { maxBuffer: Infinity })
    await rename(draft, directory)
    return directory
  }

  /** Starts a murmur command that serves a page, on any free port. @returns the page's address */
  async served(args: readonly string[], port: readonly string[] = ['--port', '0']): Promise<string> {
    const server = spawn(process.execPath, [MURMUR, ...args, ...port, '--json'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    this.#servers.defer(() => server.kill())
    for await (const line of createInterface(server.stdout)) {
      const { url } = JSON.parse(line) as { url?: string }
      if (url) return url
    }
    throw new Error(`murmur ${args.join(' ')} ended without an address`)
  }

  /** Writes `<name>.png`. @param prepare brings the page into the state to be shown */
  async shoot(name: string, url: string, options: PageOptions, prepare: (page: Page) => Promise<void>): Promise<void> {
    const { page, faults, close } = await watchedPage(this.#browser, url, { reducedMotion: 'reduce', ...options })
    await prepare(page)
    const path = join(this.#folder, `${name}.png`)
    await page.screenshot({ path })
    await close()
    if (faults.length > 0) throw new Error(`${path}: ${faults.join('; ')}`)
    console.log(path)
  }

  [Symbol.dispose](): void {
    this.#servers.dispose()
  }
}
