import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { OpenDataInit } from '../../src/compute/data/open-data.ts'
import { type TextConfig, textData } from '../../src/compute/data/text-data.ts'
import { processFolder } from './tiny-text.ts'

/** Files as users bring them. */
export const inputs = join(import.meta.dirname, '../fixtures/inputs')

const root = processFolder()

/** A new folder with these files. */
export function folderWith(files: Record<string, string | Uint8Array>): string {
  const folder = mkdtempSync(join(root, 'data-'))
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), content)
  }
  return folder
}

export const fileWith = (name: string, content: string | Uint8Array) => join(folderWith({ [name]: content }), name)

export const jsonl = (records: readonly unknown[]) => records.map(record => `${JSON.stringify(record)}\n`).join('')

/** One peer with all of the data. Relative paths name fixtures. */
export const dataInit = (path: string, init: Partial<OpenDataInit> = {}): OpenDataInit => ({
  paths: [path],
  directory: inputs,
  batchSize: 2,
  context: 1000,
  partition: { index: 0, count: 1 },
  seed: 0,
  validationBatches: 100,
  cache: { directory: join(root, 'cache') },
  ...init,
})

export const openFiles = (path: string, settings: Partial<TextConfig> = {}, init: Partial<OpenDataInit> = {}) =>
  textData(settings)(dataInit(path, init))
