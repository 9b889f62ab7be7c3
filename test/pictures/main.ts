import { mkdir, readdir } from 'node:fs/promises'
import { findChromium, launchChromium } from '../support/browser.ts'
import { Camera } from './camera.ts'

/**
 * Makes the manual's pictures of pages, from real runs. Look at each one before you commit it.
 *
 *     npx node test/pictures/main.ts [<part of a file's name in pages/> [<folder>]]
 *
 * Each file in `pages/` exports a function `pictures` that takes a `Camera`. Delete `runs/pictures` to train anew.
 */

const [wanted = '', folder = 'docs/images'] = process.argv.slice(2)
const pages = new URL('pages/', import.meta.url)
const files = (await readdir(pages)).filter(name => name.includes(wanted))
const executable = findChromium()
if (files.length === 0 || executable === undefined) {
  console.error('Expected a kind of page from test/pictures/pages, and a Chromium (install it, or set CHROMIUM)')
  process.exit(2)
}
await mkdir(folder, { recursive: true })
await using browser = await launchChromium(executable)
for (const file of files) {
  using camera = new Camera(browser, folder)
  const { pictures } = (await import(new URL(file, pages).href)) as { pictures(camera: Camera): Promise<void> }
  await pictures(camera)
}
