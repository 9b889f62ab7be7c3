import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ChatTemplate } from '../../src/compute/data/chat/chat-template.ts'
import { streamAdapted } from '../../src/run/adapters/adapted-model.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { folderWith, inputs, jsonl } from './data-files.ts'
import { murmurInProcess } from './murmur-in-process.ts'

/** One step on a tiny base with this chat template. @param columns of every example */
export async function trainOnTemplate(
  jinja: string,
  columns: object,
): Promise<{ folder: string; run: string; chat: ChatTemplate }> {
  const records = [1, 2, 3, 4].map(i => ({ prompt: `Ticket ${i}`, completion: 'billing', ...columns }))
  const folder = folderWith({ 'tickets.jsonl': jsonl(records) })
  const [base, run] = [join(folder, 'base'), join(folder, 'run')]
  cpSync(join(inputs, '../stored/d400c9fe/base'), base, { recursive: true })
  const change = (name: string, keys: (old: Record<string, unknown>) => object): void => {
    const old = JSON.parse(readFileSync(join(base, name), 'utf8'))
    writeFileSync(join(base, name), JSON.stringify({ ...old, ...keys(old) }))
  }
  change('config.json', () => ({ max_position_embeddings: 1024 }))
  change('tokenizer_config.json', ({ eos_token }) => ({ bos_token: eos_token }))
  writeFileSync(join(base, 'chat_template.jinja'), jinja)
  const sizes = ['--steps', '1', '--batch', '1', '--backend', 'cpu', '--threads', '1']
  await murmurInProcess('train', '--base', base, '--data', join(folder, 'tickets.jsonl'), '-d', run, ...sizes).ended
  return { folder, run, chat: (await streamAdapted(await openCheckpoint(run, () => {}))).chat }
}
