import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import type { BlockStep } from '../../core/model/lent-blocks.ts'
import { runThread } from '../../core/threads/thread.ts'
import { type CallPort, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { systemClock } from '../../core/time/clock.ts'
import { BlockRow } from '../lending/block-row.ts'
import { BlockSession } from './block-session.ts'
import { CachedGenerator } from './cached-generator.ts'
import { Decoder } from './decoder.ts'
import { PairedPasses } from './paired-passes.ts'
import type { DecoderCalls } from './worker-protocol.ts'

/** Entry point of the thread of a decoder, or of the blocks that this peer lends to another machine. */
runThread(async (port: CallPort) => {
  const main = new ThreadCalls<{ run(index: number, step: BlockStep): Float32Array }>(port, {
    code: 'BACKEND_UNAVAILABLE',
  })
  /** The blocks before those of the decoder. */
  const row = new BlockRow()
  const blocksAt = (index: number) => ({ run: (step: BlockStep) => main.call('run', index, step) })
  let generator: CachedGenerator | undefined
  main.serve<DecoderCalls>({
    async take(piece) {
      if ('blocks' in piece) row.add(await BlockSession.open(piece.blocks))
      else if ('elsewhere' in piece) row.add(blocksAt(piece.elsewhere))
      else {
        const decoder = await Decoder.open({ ...piece.open.decoder, before: row })
        generator = new CachedGenerator(decoder, piece.open.symbols, new PairedPasses(decoder, systemClock))
      }
    },
    collectGarbage,
    run: step => row.run(step),
    async generate(init, onToken, signal) {
      for await (const token of generator!.generate(init, signal)) onToken(token)
    },
    review: (...question) => generator!.review(...question),
    forget: () => generator?.forget(),
    close: async () => await generator?.close(),
  })
})
