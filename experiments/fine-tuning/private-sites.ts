// What does joining gain at epsilon 8? Four sites with a quarter of eight Banking77 intents each, beside the first alone. The same command resumes.
//   node experiments/fine-tuning/private-sites.ts <folder with train.csv and test.csv> <folder of distilbert/distilgpt2> <output folder> alone|together|secure [more flags of the run]
// The private defaults were chosen on other intents and another base. The noise is secret, so runs differ.
// Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'csv-parse/sync'
import { murmur, trainTogether } from './local-sites.ts'

const SITES = 4
const HELD_OUT = 16

/** What is kept of the base, so that a site takes minutes on one core. */
const KEPT = { blocks: 2, tokens: 4096 }

/** Answers of one word keep the examples short. */
const ANSWERS: Record<string, string> = {
  card_arrival: 'mail',
  card_linking: 'link',
  cash_withdrawal_charge: 'cost',
  declined_card_payment: 'fail',
  card_payment_wrong_exchange_rate: 'rate',
  pending_top_up: 'wait',
  request_refund: 'back',
  transaction_charged_twice: 'again',
}

const [source, model, out, arm = '', ...flags] = process.argv.slice(2)
if (!source || !model || !out || !['alone', 'together', 'secure'].includes(arm))
  throw new Error('Expected the folders of Banking77 and distilgpt2, an output folder, and alone, together or secure')
const at = (...names: string[]): string => resolve(out, ...names)

const read = (name: string): string[] =>
  parse<{ text: string; category: string }>(readFileSync(join(source, name)), { columns: true })
    .filter(({ category }) => category in ANSWERS)
    .map(row => JSON.stringify({ prompt: `${row.text.trim()} About:`, completion: ` ${ANSWERS[row.category]}` }))

function write(name: string, lines: readonly string[]): string {
  writeFileSync(at(name), `${lines.join('\n')}\n`)
  return at(name)
}

/** The first blocks, and the most frequent tokens, which GPT-2 numbers first. The end token follows them. */
function cutBase(from: string): void {
  const json = (name: string) => JSON.parse(readFileSync(join(from, name), 'utf8'))
  const [config, tokenizer, end] = [json('config.json'), json('tokenizer.json'), KEPT.tokens - 1]
  const sizes = { n_layer: KEPT.blocks, vocab_size: KEPT.tokens, bos_token_id: end, eos_token_id: end }
  const tokens = Object.entries<number>(tokenizer.model.vocab).filter(([, id]) => id < end)
  tokenizer.model.vocab = Object.fromEntries([...tokens, ['<|endoftext|>', end]])
  tokenizer.model.merges.length = end - 256
  tokenizer.added_tokens[0].id = end
  mkdirSync(at('base'), { recursive: true })
  write('base/config.json', [JSON.stringify({ ...config, ...sizes })])
  write('base/tokenizer.json', [JSON.stringify(tokenizer)])

  type Header = Record<string, { shape: number[]; data_offsets: [number, number] }>
  const file = readFileSync(join(from, 'model.safetensors'))
  const start = 8 + file.readUInt32LE(0)
  const { __metadata__: _, ...tensors }: Header = JSON.parse(file.toString('utf8', 8, start))
  const [header, parts, row] = [{} as Header, [] as Buffer[], 4 * config.n_embd]
  let offset = 0
  for (const [name, tensor] of Object.entries(tensors)) {
    if (Number(/\.h\.(\d+)/.exec(name)?.[1]) >= KEPT.blocks) continue
    let bytes = file.subarray(...tensor.data_offsets.map(each => start + each))
    if (name.endsWith('wte.weight')) {
      bytes = Buffer.concat([bytes.subarray(0, end * row), bytes.subarray(-row)])
      tensor.shape[0] = KEPT.tokens
    }
    header[name] = { ...tensor, data_offsets: [offset, offset + bytes.length] }
    parts.push(bytes)
    offset += bytes.length
  }
  const head = Buffer.alloc(start, ' ')
  file.copy(head, 0, 0, 8)
  head.write(JSON.stringify(header), 8)
  writeFileSync(at('base/model.safetensors'), Buffer.concat([head, ...parts]))
}

if (!existsSync(at('base/model.safetensors'))) cutBase(model)
const sites = Array.from({ length: SITES }, (_, site) => {
  const own = read('train.csv').filter((_, i) => i % SITES === site)
  const parts = Object.groupBy(own, (_, i) => (i % Math.ceil(own.length / HELD_OUT) === 0 ? 'held' : 'train'))
  return [
    ...['--data', write(`train-${site}.jsonl`, parts.train!), '--validation', write(`held-${site}.jsonl`, parts.held!)],
    ...['--privacy', 'epsilon=8,signal=0', '-d', at(`${arm}-${site}`), '--name', `site-${site}`],
  ]
})

const run = ['--base', at('base'), '--steps', '20', ...(arm === 'secure' ? ['--secure'] : []), ...flags]
if (!existsSync(at(`${arm}-0`, 'report.json')))
  await (arm === 'alone' ? murmur(['train', ...run, ...sites[0]!, '--threads', '1']) : trainTogether(run, sites))
const test = write('test.jsonl', read('test.csv'))
console.log(JSON.stringify(await murmur(['evaluate', at(`${arm}-0`), '--data', test, '--threads', '1'])))
