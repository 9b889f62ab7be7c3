/** llama.cpp in a process of its own, for `llama-cpp-speed.ts`. Arguments: a folder with node-llama-cpp, a GGUF file, and `LlamaCppSettings`. */
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Pass, type Timed, timed } from './timed-passes.ts'

/** What this uses of node-llama-cpp 3.21. */
interface NodeLlamaCpp {
  getLlama(init: object): Promise<{
    systemInfo: string
    loadModel(init: object): Promise<{ createContext(init: object): Promise<LlamaContext> }>
  }>
}

interface LlamaContext {
  currentThreads: number
  getSequence(): {
    controlledEvaluate(tokens: unknown[]): Promise<{ next: { probabilities: Map<number, number> } }[]>
  }
  /** llama.cpp itself, without this package's queue and sampling. */
  _ctx: {
    removeTokenCellsFromSequence(sequence: number, begin: number, end: number): void
    initBatch(size: number): void
    addToBatch(sequence: number, past: number, tokens: Uint32Array, wanted: Uint32Array): void
    decodeBatch(): Promise<void>
  }
}

/** What it needs to know besides the model. */
export interface LlamaCppSettings {
  contextSize: number
  threads: number
  flashAttention: boolean
}

export interface LlamaCppReady {
  /** Instructions of the processor that its build uses. */
  instructions: string
  threads: number
}

/** Asks for the probabilities of the token after a text, or for the time that some passes take. */
export type LlamaCppRequest = { text: number[] } | { passes: Pass[] }
export type LlamaCppReply = LlamaCppReady | Timed | [token: number, probability: number][]

const [folder = '', modelPath, settings = '{}'] = process.argv.slice(2)
const entry = join(resolve(folder), 'node_modules/node-llama-cpp/dist/index.js')
const { getLlama }: NodeLlamaCpp = await import(pathToFileURL(entry).href)
const nothingNew = { build: 'never', skipDownload: true }
const llama = await getLlama({ ...nothingNew, gpu: false, maxThreads: 0, logLevel: 'error' })
const model = await llama.loadModel({ modelPath })
const opened = await model.createContext(JSON.parse(settings) as LlamaCppSettings)
const sequence = opened.getSequence()

async function probabilities(text: number[]): Promise<[token: number, probability: number][]> {
  const last = [text.at(-1), { generateNext: { probabilities: true } }]
  const answers = await sequence.controlledEvaluate([...text.slice(0, -1), last])
  return [...answers.at(-1)!.next.probabilities]
}

async function run({ past, tokens }: Pass): Promise<void> {
  opened._ctx.removeTokenCellsFromSequence(0, past, -1)
  opened._ctx.initBatch(tokens.length)
  opened._ctx.addToBatch(0, past, Uint32Array.from(tokens), Uint32Array.of(tokens.length - 1))
  await opened._ctx.decodeBatch()
}

const reply = (message: LlamaCppReply) => process.send!(message)
process.on('message', async (request: LlamaCppRequest) => {
  reply('text' in request ? await probabilities(request.text) : await timed(request.passes, run))
})
reply({ instructions: llama.systemInfo, threads: opened.currentThreads })
