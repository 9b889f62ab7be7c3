import { debug, discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import { startThread } from '../../core/threads/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import type { PytorchProbe } from '../pytorch/choose-pytorch.ts'
import type { MainCalls, TrainerCalls } from './worker.ts'

interface TrainerThread {
  thread: CalledThread
  calls: ThreadCalls<TrainerCalls>
  arena: Arena
}

export const trainerFailure = (message: string, cause?: unknown): MurmurError =>
  new MurmurError({ code: 'TRAINER_FAILED', message, cause })

/** A thread that has no trainer yet, with what its Python finds out about the device. */
let early: (TrainerThread & { probe: Promise<PytorchProbe> }) | undefined

/**
 * Starts the next trainer's thread, so that its Python gets ready while this thread downloads and hashes the base.
 * @returns what ends it, unless a trainer has taken it by then
 */
export function startEarlyThread(signal: AbortSignal): AsyncDisposable | undefined {
  if (early) return undefined
  const [started, stop] = [newThread(createArena()), new AbortController()]
  const own = { ...started, probe: started.calls.call('startEarlyWorker', AbortSignal.any([signal, stop.signal])) }
  own.probe.catch(discard('starting Python early'))
  early = own
  return {
    async [Symbol.asyncDispose]() {
      if (early !== own) return
      early = undefined
      stop.abort()
      await own.calls.call('dropEarlyWorker').catch(discard('ending the early Python'))
      await own.thread.terminate()
    },
  }
}

export const earlyProbe = (): Promise<PytorchProbe> | undefined => early?.probe

/** Returns a thread for a trainer: the early one, unless the caller brings the memory. */
export function takeTrainerThread(arena: Arena | undefined): TrainerThread {
  if (arena || !early) return newThread(arena ?? createArena())
  const taken = early
  early = undefined
  return taken
}

function newThread(arena: Arena): TrainerThread {
  const thread: CalledThread = startThread('trainer', import.meta.url, arena.memory)
  const calls = new ThreadCalls<TrainerCalls>(thread, {
    code: 'TRAINER_FAILED',
    arena,
    endError: ({ how, cause }) => trainerFailure(`The trainer's thread ${how}`, cause),
  })
  calls.serve<Partial<MainCalls>>({ logDiscarded: (...line) => debug.discarded?.(...line) })
  return { thread, calls, arena }
}
