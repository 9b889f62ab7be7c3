import { parentPort } from 'node:worker_threads'
import { BlockSession } from '../decoder/block-session.ts'
import { takePiece, withWholeMemory } from '../decoder/thread.ts'
import type { BlocksPiece } from '../decoder/worker-protocol.ts'
import { answerCall, type BlockCall } from './block-calls.ts'
import { BlockRow } from './block-row.ts'

/** Entry point of the thread that computes the blocks which this peer lends to another machine. */
const parent = parentPort
const row = new BlockRow()

parent?.on('message', async (request: BlocksPiece | BlockCall | 'close') => {
  if (request === 'close') parent.close()
  else if ('blocks' in request)
    takePiece(BlockSession.open(withWholeMemory(request.blocks)).then(blocks => row.add(blocks)))
  else await answerCall(row, request)
})
