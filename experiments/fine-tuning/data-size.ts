// Do time and memory of reading JSONL scale? Each size is read, tokenised and split in a process of its own.
// Tokens are bytes: that gives the most of them, and leaves the time to the readers.
//   node experiments/fine-tuning/data-size.ts <text|messages> <characters in a record> <megabytes>...
import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findDocuments } from '../../src/compute/data/paths/find-documents.ts'
import { shippedText } from '../../src/compute/data/paths/placeholders.ts'
import { textData } from '../../src/compute/data/text-data.ts'

const [kind = 'text', given = '1000', ...sizes] = process.argv.slice(2)

async function measure(directory: string): Promise<void> {
  const data = await textData({ paths: ['data.jsonl'] })({
    directory,
    batchSize: 4,
    context: 4096,
    partition: { index: 0, count: 1 },
    seed: 0,
    validationBatches: 8,
    cache: { directory },
  })
  data.train.next()
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
  console.log(
    `${((userCPUTime + systemCPUTime) / 1e6).toFixed(1)} processor seconds, peak ${Math.round(maxRSS * 1.024e-3)} MB: ${data.describe().summary}`,
  )
}

function write(path: string, length: number, megabytes: number): void {
  const book = findDocuments([shippedText], '.')
    .map(document => readFileSync(document.path, 'utf8'))
    .join('')
  const line = (index: number): string => {
    const start = (index * 7919) % (book.length - length)
    const text = `${index} ${book.slice(start, start + length)}`
    const messages = [
      { role: 'user', content: text.slice(0, length / 2) },
      { role: 'assistant', content: text.slice(length / 2) },
    ]
    return `${JSON.stringify(kind === 'text' ? { text } : { messages })}\n`
  }
  for (let first = 0, bytes = 0; bytes < megabytes * 1e6; first += 1000) {
    const lines = Buffer.from(Array.from({ length: 1000 }, (_, i) => line(first + i)).join(''))
    appendFileSync(path, lines)
    bytes += lines.length
  }
}

if (kind === 'measure') await measure(given)
for (const megabytes of sizes) {
  const directory = mkdtempSync(join(tmpdir(), 'murmur-data-size-'))
  try {
    write(join(directory, 'data.jsonl'), Number(given), Number(megabytes))
    process.stdout.write(`${megabytes} MB, `)
    execFileSync(process.execPath, [...process.execArgv, import.meta.filename, 'measure', directory], {
      stdio: 'inherit',
    })
  } finally {
    rmSync(directory, { recursive: true })
  }
}
