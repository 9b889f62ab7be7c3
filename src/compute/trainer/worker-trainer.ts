import { threadsShareMemory } from '../../core/threads/thread.ts'
import type { CalledThread, Remote, ThreadCalls } from '../../core/threads/thread-calls.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { copyVector } from '../../core/vectors/vector.ts'
import { type BriefConfig, withOptimizerDefaults } from './brief-config.ts'
import type { BuildTrainerInit } from './build-trainer.ts'
import { SteadyParameters } from './steady-parameters.ts'
import type { Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'
import { trainerFailure as failure, takeTrainerThread } from './trainer-thread.ts'
import type { MainCalls, OpenedTrainer, TrainerCalls } from './worker.ts'

/**
 * Starts a trainer in its own thread, or in this one in a page that is not isolated, whose threads cannot share memory.
 * @throws MurmurError the errors of `buildTrainer`; the signal's reason
 */
export async function workerTrainer(given: TrainerConfig | BriefConfig, init: BuildTrainerInit = {}): Promise<Trainer> {
  const config = withOptimizerDefaults(given)
  if (!threadsShareMemory) {
    const { buildTrainer } = await import('./build-trainer.ts')
    return await buildTrainer(config, init)
  }
  const { signal, onTokenising, onNotice } = init
  signal?.throwIfAborted()
  const { thread, calls, arena } = takeTrainerThread(init.arena)
  calls.serve<Partial<MainCalls>>({ onNotice: notice => onNotice?.(notice) })
  try {
    return proxyOf(thread, calls, arena, await calls.call('open', config, { signal, onTokenising }))
  } catch (error) {
    await thread.terminate()
    signal?.throwIfAborted()
    throw error
  }
}

/** The trainer's methods, called in its thread. The built-in trainer lacks the two that could not wait for an answer. */
type Forwarded = Remote<Omit<Trainer, 'scratch' | 'round'>>

function forward(calls: ThreadCalls<TrainerCalls>, { methods }: OpenedTrainer): Forwarded {
  const method =
    (name: string) =>
    (...args: unknown[]): unknown => {
      const signal = args.find(arg => arg instanceof AbortSignal)
      return signal?.aborted ? Promise.reject(signal.reason) : calls.call(name as 'save', ...(args as []))
    }
  return Object.fromEntries(methods.map(name => [name, method(name)])) as Forwarded
}

/** Returns the main thread's proxy of the trainer. It spells out only the members that do more than call the thread. */
function proxyOf(thread: CalledThread, calls: ThreadCalls<TrainerCalls>, arena: Arena, opened: OpenedTrainer): Trainer {
  const { layout, description, stage, slice } = opened
  const forwarded = forward(calls, opened)
  const steady = opened.steady && new SteadyParameters(opened.steady)
  let isRunning = false
  /** The number of deltas that are not applied yet. A snapshot that is asked for after them must include them. */
  let applying = 0
  let schedule = [0, undefined, 1, 0]
  let closing: Promise<void> | undefined
  // A thread that has ended holds its parameters for ever, and would apply nothing that follows from them.
  const peek: NonNullable<Trainer['peek']> = (...range) =>
    applying === 0 && !closing && calls.isOpen ? steady?.peek(...range) : undefined
  const link = {
    connect: (next: object) =>
      calls.serve<Partial<MainCalls>>({ pass: (...call) => (next as MainCalls).pass(...call) }),
    pass: (...call: Parameters<TrainerCalls['pass']>) => calls.call('pass', ...call),
  }
  return {
    ...forwarded,
    layout,
    description,
    steady,
    stage: stage && { ...stage, ...link, pace: pace => void calls.call('pace', pace) },
    slice: slice && { ...slice, ...link },
    expert: opened.hasExpert
      ? { read: moment => calls.call('readExpert', moment), write: state => calls.call('writeExpert', state) }
      : undefined,
    allocate: length => arena.floats(length),
    peek,
    async run(until, onStep, signal, reduceGradient) {
      if (isRunning) throw failure('Cannot run: the trainer is running')
      if (signal.aborted) return
      isRunning = true
      calls.serve<Partial<MainCalls>>({ reduce: async (gradient, step) => reduceGradient?.(gradient, step, signal) })
      try {
        await calls.call('run', until, onStep, signal, reduceGradient !== undefined)
      } finally {
        isRunning = false
      }
    },
    leadSchedule(lead, steps, scale = 1, trunkLead = 0) {
      const next = [lead, steps, scale, trunkLead]
      if (next.some((value, i) => value !== schedule[i])) void forwarded.leadSchedule(lead, steps, scale, trunkLead)
      schedule = next
    },
    async snapshot(offset, into, signal) {
      signal?.throwIfAborted()
      return peek(offset, into.length, values => copyVector(into, values)) ?? forwarded.snapshot(offset, into, signal)
    },
    apply(...delta) {
      applying += 1
      return forwarded.apply(...delta).finally(() => applying--)
    },
    close() {
      // The call settles at the end of the current step: terminating a thread in onnxruntime's native code would abort
      // the whole process. Its error does not matter, because the thread has ended or is terminated next.
      closing ??= forwarded
        .close()
        .catch(() => {})
        .then(() => calls.fail(failure('The trainer is closed')))
        .then(thread.terminate)
      return closing
    },
  }
}
