import { type MessagePort, parentPort } from 'node:worker_threads'
import { systemClock } from '../../core/clock.ts'
import { errorToData } from '../../core/errors.ts'
import { RemoteBlocks } from '../lending/block-calls.ts'
import { BlockRow } from '../lending/block-row.ts'
import { BlockSession } from './block-session.ts'
import { CachedGenerator } from './cached-generator.ts'
import { Decoder } from './decoder.ts'
import { PairedPasses } from './paired-passes.ts'
import { takePiece, withWholeMemory } from './thread.ts'
import type { DecoderPiece, DecoderQuestion, DecoderReply, DecoderRequest, OpenDecoder } from './worker-protocol.ts'

/** Entry point of a decoder's thread. It runs nothing else, because onnxruntime blocks it in every pass. */
const parent = parentPort
/** The blocks before those of the decoder. */
const row = new BlockRow()
let opening: Promise<CachedGenerator> | undefined

parent?.on('message', async (request: DecoderRequest) => {
  if (request === 'close') {
    parent.close()
    await (await opening)?.close()
  } else if (request === 'forget') (await opening)?.forget()
  else if ('open' in request || 'blocks' in request || 'elsewhere' in request) takePiece(take(request))
  else {
    const generator = await opening!
    void answer(request.port, signal => answersTo(request, generator, signal))
  }
})

async function* answersTo(request: DecoderQuestion, generator: CachedGenerator, signal: AbortSignal) {
  if ('generate' in request) yield* generator.generate(request.generate, signal)
  else yield await generator.review(request.review, request.first, signal, request.adapter)
}

async function take(part: DecoderPiece): Promise<void> {
  if ('blocks' in part) row.add(await BlockSession.open(withWholeMemory(part.blocks)))
  else if ('elsewhere' in part) row.add(new RemoteBlocks(part.elsewhere))
  else {
    opening = open(part.open)
    await opening
  }
}

async function open({ decoder, symbols }: OpenDecoder): Promise<CachedGenerator> {
  const opened = await Decoder.open({ ...withWholeMemory(decoder), before: row })
  return new CachedGenerator(opened, symbols, new PairedPasses(opened, systemClock))
}

async function answer<T>(port: MessagePort, items: (signal: AbortSignal) => AsyncIterable<T>): Promise<void> {
  const reply = (message: DecoderReply<T>) => port.postMessage(message)
  const left = new AbortController()
  port.on('close', () => left.abort())
  try {
    for await (const item of items(left.signal)) reply({ item })
    reply(null)
  } catch (error) {
    reply({ error: errorToData(error, 'BACKEND_UNAVAILABLE') })
  }
  port.close()
}
