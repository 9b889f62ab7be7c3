import { join } from 'node:path'
import { findChromium, launchChromium } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { inOwnNetwork } from '../support/own-network.ts'
import { runFolder } from '../support/run-folder.ts'

const isolated = inOwnNetwork(import.meta.filename, inBrowser)

isolated("a page finds the details in a volunteer's records, and trains on them only as it is told", async t => {
  const { folder, yaml } = await runFolder(t, { model: { layers: 1, width: 16, heads: 2, context: 64 } })
  const network = ['--web', '127.0.0.1:0', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
  const node = spawnMurmur(t, ['start', yaml, ...network, '--threads', '1', '--directory', join(folder, 'a')])
  const { url } = await node.object(({ type }) => type === 'page')
  const browser = await launchChromium(findChromium()!)
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  page.setDefaultTimeout(0) // a busy machine is slow, not broken; ava ends what hangs
  await page.goto(url as string)
  await page.getByRole('button', { name: 'Choose text files' }).waitFor()
  // The record is long enough to train on, unless a placeholder replaces its key.
  const buffer = Buffer.from(String.raw`{"text": "ann\u0040mail.org sk-${'aB3'.repeat(1000)}"}`)
  await page.locator('#pick').setInputFiles({ name: 'note.jsonl', mimeType: 'text/plain', buffer })
  await page.getByRole('button', { name: 'Start training' }).click()
  const dialog = page.getByRole('dialog')
  t.regex((await dialog.textContent())!, /1 e-mail address \(first: note.jsonl, line 1\), 1 secret key/)
  await dialog.getByRole('button', { name: 'Train on placeholders' }).click()
  const [refused, training] = [dialog.getByText('There is too little text'), page.getByText(/^Training$/)]
  await refused.or(training).waitFor()
  t.true(await refused.isVisible())
})
