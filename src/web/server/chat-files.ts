import { startSha256 } from '../../core/bytes/sha256.ts'
import type { Routes } from '../../http/http-server.ts'
import type { PageFiles } from '../../http/page-files.ts'
import type { CachedFiles } from '../api/cached-files.ts'
import type { PackedFile } from './packed-file.ts'
import { RUNTIME_PATHS } from './runtime-paths.ts'
import { withImports } from './script-imports.ts'

const WORKER = '/chat-answer.js'

interface ChatPage {
  /** The path at which browsers open the chat. */
  address: string
  file: string
}

/** Adds the route that lists the chat's files. The list is made once, since murmur starts anew after an update. */
export function addChatFiles(
  routes: Routes,
  chat: ChatPage,
  page: PageFiles,
  packed: Promise<ReadonlyMap<string, PackedFile>>,
): void {
  let listed: Promise<CachedFiles> | undefined
  routes.get('/chat-files.json', async c => {
    listed ??= packed.then(files => chatFiles(chat, page, files))
    return c.json(await listed)
  })
}

/**
 * Lists what the chat needs: what its page names, and what the worker behind it may import.
 */
async function chatFiles(
  { address, file }: ChatPage,
  page: PageFiles,
  packed: ReadonlyMap<string, PackedFile>,
): Promise<CachedFiles> {
  const hash = startSha256()
  const { text: html } = (await page.file(file))!
  hash.update(Buffer.from(html))
  const named = new Set(Array.from(html.matchAll(/(?:href|src)="(\/[^"#]+)/g), match => match[1]!))
  for (const path of named) hash.update(Buffer.from((await page.file(path))!.text))
  const imported = [...(await withImports(WORKER, packed, 'all')), ...RUNTIME_PATHS.cpu]
  for (const path of imported) {
    const file = packed.get(path)!
    const { sha256 } = await file.read(file.choose('br', false)) // as it is kept
    hash.update(sha256)
  }
  return { version: hash.hex(), paths: [address, ...named, ...imported] }
}
