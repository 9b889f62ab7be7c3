import { join } from 'node:path'
import { findChromium, launchChromium } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { inOwnNetwork } from '../support/own-network.ts'
import { runFolder } from '../support/run-folder.ts'

const isolated = inOwnNetwork(import.meta.filename, inBrowser)

isolated("a page finds the details in a volunteer's file, and reads it for training only after an answer", async t => {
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
  const buffer = Buffer.from(`PIN 4711\nghp_${'aB3'.repeat(12)}`)
  await page.locator('#pick').setInputFiles({ name: 'note.txt', mimeType: 'text/plain', buffer })
  const [start, problem] = [page.getByRole('button', { name: 'Start training' }), page.locator('#files-problem')]
  await start.click()
  await problem.waitFor()
  t.regex((await problem.textContent())!, /1 password or PIN \(first: note.txt, line 1\), 1 secret key/)
  await page.getByLabel('all the same').check()
  await start.click()
  await page.getByText('There is too little text').waitFor()
})
