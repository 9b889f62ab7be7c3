// Tier: usual, because the manual's commands are a promise to every user.
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { isRunnable, isWorkedExample, pages, snippetsOf } from './pages.ts'
import { writeReaderFiles } from './reader-files.ts'
import { runProgram, runScript } from './run-script.ts'
import { followExample } from './worked-example.ts'

const home = await mkdtemp(join(tmpdir(), 'murmur-manual-'))
const env = { XDG_CACHE_HOME: join(home, 'cache'), HF_HOME: join(home, 'huggingface'), HF_HUB_OFFLINE: '1' }
const RUN = 'runs/murmuration'

let trained: Promise<void> | undefined

test.after.always(() => rm(home, { recursive: true, force: true }))

for (const page of pages) {
  const blocks = snippetsOf(page)
  const script = blocks.flatMap(block => (isRunnable(block) ? block.text : [])).join('')
  if (script === '') continue

  test.serial(`the commands of ${page} work`, async t => {
    const cwd = await mkdtemp(join(home, 'page-'))
    await writeReaderFiles(t, cwd, script)
    const [beforeTraining = ''] = script.split(/murmur (?:start|train)/)
    if (beforeTraining.includes(RUN)) {
      trained ??= runScript(t, 'murmur start', { cwd: home, env })
      await trained
      await cp(join(home, RUN), join(cwd, RUN), { recursive: true })
    }
    // A guide begins with its command, and shows the files that it needs afterwards.
    for (const { marks, text } of blocks) if (marks.file) await writeFile(join(cwd, marks.file), text)
    if (isWorkedExample(page)) return followExample(t, blocks, { cwd, env })
    for (const block of blocks) {
      if (block.marks.run === 'node') await runProgram(t, block.text, { cwd, env })
      if (isRunnable(block)) await runScript(t, block.text, { cwd, env })
    }
  })
}
