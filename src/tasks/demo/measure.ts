import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { openGenerator } from '../../compute/decoder/open-generator.ts'
import { TextGenerator } from '../../compute/generate/generator.ts'
import { workerTrainer } from '../../compute/trainer/worker-trainer.ts'
import { consensusDistance, meanVector } from '../../core/vectors/vector.ts'
import { spawnMurmur } from '../../experiment/processes/child.ts'
import { type SwarmInit, trainingArguments } from '../../experiment/processes/swarm.ts'
import { measuringConfig } from '../../peer/starting/setup/measuring-config.ts'
import { readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { textModel } from '../../run/checkpoint/checkpoint-model.ts'
import { openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { runTokenizer } from '../../run/model/run-tokenizer.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** The lone peer's folder is hidden, which keeps its records out of the swarm's. */
const FOLDER = '.alone'

/**
 * Trains one more peer of the run alone, while the swarm trains: as many steps, on the first peer's data.
 * @returns its parameters after the last step; undefined if it did not finish
 */
export async function trainLonePeer(
  init: SwarmInit,
  { tokens }: RunSpecification,
  signal: AbortSignal,
): Promise<Float32Array | undefined> {
  const directory = join(init.directory, FOLDER)
  const share = tokens === undefined ? [] : ['--tokens', `${Math.ceil(tokens / init.peers)}`]
  const args = ['train', init.specificationPath, ...share, ...trainingArguments(init, 0, directory)]
  const child = spawnMurmur(args, () => {})
  const stop = () => void child.kill('SIGKILL')
  signal.addEventListener('abort', stop, { once: true })
  try {
    const { code } = await child.ended
    return code === 0 ? await parametersOf(runPaths(directory).checkpoints) : undefined
  } finally {
    signal.removeEventListener('abort', stop)
    await rm(directory, { recursive: true, force: true })
  }
}

/** Validation loss of the peers' parameters at one moment, each peer's own and averaged. */
export interface SwarmMeasurement {
  /** Validation loss of the mean of all peers' parameters, nats per token. */
  averaged: number
  /** The validation loss of each peer's own parameters. */
  perPeer: number[]
  /** Root mean square distance of the peers' parameters to their mean, as the dashboard shows it. */
  consensusDistance: number
}

export async function parametersOf(checkpoint: string): Promise<Float32Array> {
  return (await readCheckpoint(checkpoint)).state.parameters
}

export interface MeasuredRun {
  specification: RunSpecification
  /** The absolute path of the model's file, if the model is a module. */
  model?: string | undefined
  /** The directory of one of the run's peers, which holds the run's tokenizer. */
  directory: string
}

/** Evaluates sets of parameter vectors on the run's validation set, which is the same for every peer. */
export async function measureSwarm(
  { specification, model, directory }: MeasuredRun,
  moments: readonly (readonly Float32Array[])[],
  signal?: AbortSignal,
): Promise<SwarmMeasurement[]> {
  const tokenizer = await runTokenizer(runPaths(directory), specification)
  const role = { specification, partition: 0, tokenizer }
  const trainer = await workerTrainer(await measuringConfig(role, { model, compute: { threads: 1 } }), { signal })
  const evaluate = async (parameters: Float32Array): Promise<number> => {
    await trainer.adopt(parameters, 0)
    return (await trainer.evaluate(signal)).loss
  }
  try {
    const measurements: SwarmMeasurement[] = []
    for (const vectors of moments) {
      const perPeer: number[] = []
      for (const vector of vectors) perPeer.push(await evaluate(vector))
      const averaged = await evaluate(meanVector(vectors))
      const distance = Math.sqrt(consensusDistance(vectors) / vectors[0]!.length)
      measurements.push({ averaged, perPeer, consensusDistance: distance })
    }
    return measurements
  } finally {
    await trainer.close()
  }
}

const TOKENS = 100

/** The temperature is lower than `generate`'s: after so few steps, the less probable tokens rarely continue a word. */
export const TEMPERATURE = 0.6

/** What models write after the same prompt. */
export interface DemoSamples {
  prompt: string
  averaged: string
  alone?: string
}

/**
 * Lets the run's model continue a sentence, with the swarm's averaged parameters and with a lone peer's.
 * @param checkpoint any checkpoint of the run
 * @returns undefined for a model that writes no text
 */
export async function sampleTexts(
  checkpoint: string,
  { averaged, alone }: { averaged: Float32Array; alone?: Float32Array },
  model: string | undefined,
  signal: AbortSignal,
): Promise<DemoSamples | undefined> {
  const opened = await openCheckpoint(checkpoint, () => {})
  let prompt = promptFor(opened.specification)
  const write = async (parameters: Float32Array): Promise<string | undefined> => {
    const text = await textModel({ ...opened, state: { ...opened.state, parameters } }, { model })
    if (!text) return undefined
    const generator = await openGenerator({ settings: opened.specification.model, ...text }, { signal })
    const texts = new TextGenerator(generator, text.tokenizer)
    try {
      while (prompt !== '' && text.tokenizer.encode(prompt).length >= generator.context) prompt = prompt.slice(0, -1)
      if (prompt === '') return undefined
      let written = ''
      for await (const piece of texts.text({ prompt, count: TOKENS, temperature: TEMPERATURE, seed: 0 }, signal))
        written += piece
      return written
    } finally {
      await generator.close()
    }
  }
  const text = await write(averaged)
  return text === undefined ? undefined : { prompt, averaged: text, alone: alone && (await write(alone)) }
}

/** The beginning of a sentence of the run's text. */
function promptFor({ data }: RunSpecification): string {
  return data.kind === 'text' && data.paths.includes(shippedText) ? 'Call me Ishmael. Some years ago' : 'The '
}
