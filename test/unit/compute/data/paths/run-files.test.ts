import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { findDocuments, requireApart } from '../../../../../src/compute/data/paths/find-documents.ts'
import { makeRunFolder } from '../../../../../src/core/files/run-folder.ts'

/** A user's folder with a run that is being created, and with others that lack the mark. */
async function project(t: ExecutionContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  await makeRunFolder(join(folder, 'runs/new'))
  const files = {
    '.': 'notes.txt run.key',
    logs: 'events.jsonl run.yaml',
    'runs/new': 'invitations.txt mine.txt rounds/1/notes.txt',
    'runs/peer': 'identity.key events.jsonl members.txt',
    'runs/snapshot': 'run.yaml checkpoints/checkpoint-1.safetensors',
  }
  for (const [below, names] of Object.entries(files)) {
    for (const path of names.split(' ').map(name => join(folder, below, name))) {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, 'text')
    }
  }
  if (process.platform !== 'win32') symlinkSync(join(folder, 'runs/new/invitations.txt'), join(folder, 'link.txt'))
  return folder
}

test('folders, globs and links lead into no run directory, and nothing is reported as skipped', async t => {
  const folder = await project(t)
  const names = (...paths: string[]) => findDocuments(paths, folder, ({ path }) => t.fail(path)).map(({ name }) => name)
  for (const path of ['.', '**/*']) t.deepEqual(names(path), ['logs/events.jsonl', 'logs/run.yaml', 'notes.txt'])
  t.deepEqual(names('notes.txt', 'runs'), ['notes.txt'])
  t.deepEqual(names('runs/new/mine.txt'), ['mine.txt'])
})

test('a path that names a run or its files is refused', async t => {
  const folder = await project(t)
  const paths =
    'run.key runs runs/new runs/new/*.txt runs/new/invitations.txt runs/new/rounds/1/notes.txt runs/peer/events.jsonl'
  for (const path of paths.split(' ')) {
    const { message } = t.throws(() => findDocuments([path], folder), { code: 'USAGE' }, path)
    t.true(message.startsWith(`Data path "${path}"`))
  }
  t.throws(() => requireApart([join(folder, '*.txt')], folder), { code: 'USAGE' })
  t.notThrows(() => requireApart([folder], join(folder, 'runs/next')))
})
