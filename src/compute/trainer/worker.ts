import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { debug } from '../../core/debug-log.ts'
import type { ShardLink, StagePace } from '../../core/model/shard-host.ts'
import { runThread } from '../../core/threads/thread.ts'
import { type CallPort, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { handOver } from '../../core/threads/thread-values.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import type { GradientReducer } from '../../core/vectors/parameters.ts'
import { type BuildTrainerInit, buildTrainer } from './build-trainer.ts'
import { dropEarlyWorker, startEarlyWorker } from './pytorch-replica.ts'
import type { ExpertAccess, StepReport, Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

/** The calls of stages and slices pass through both threads unread. */
type Link = ShardLink<unknown, never>

/** What the trainer's thread asks of the main one, which has the network. */
export interface MainCalls extends Link, Pick<BuildTrainerInit, 'onNotice'> {
  reduce(gradient: Parameters<GradientReducer>[0], step: number): Promise<void>
  logDiscarded(format: string, ...values: unknown[]): void
}

/** What the thread serves: the trainer's own methods, and these in place of members that cannot be sent. */
export interface TrainerCalls extends Omit<Trainer, 'run'>, Link {
  open(config: TrainerConfig, init: BuildTrainerInit): Promise<OpenedTrainer>
  startEarlyWorker: typeof startEarlyWorker
  dropEarlyWorker: typeof dropEarlyWorker
  run(until: number, onStep: (report: StepReport) => void, signal: AbortSignal, reduces: boolean): Promise<void>
  pace(pace: StagePace): void
  readExpert: ExpertAccess['read']
  writeExpert: ExpertAccess['write']
}

export type OpenedTrainer = ReturnType<typeof serveTrainer>

/** Entry point of the trainer's thread. It runs nothing else, because onnxruntime blocks it for whole steps. */
runThread(async (port: CallPort, memory: Arena['memory']) => {
  const arena = createArena(memory)
  const main = new ThreadCalls<MainCalls>(port, { code: 'TRAINER_FAILED', arena })
  // A backend may also fail long after `open`, when a listener would no longer hear of it.
  const onNotice: BuildTrainerInit['onNotice'] = notice => void main.call('onNotice', notice)
  // Only the main thread has the debug log.
  const log: MainCalls['logDiscarded'] = (...line) => void main.call('logDiscarded', ...line)
  debug.discarded = Object.assign(log, { enabled: true })
  main.serve<Pick<TrainerCalls, 'open' | 'startEarlyWorker' | 'dropEarlyWorker'>>({
    startEarlyWorker,
    dropEarlyWorker,
    open: async (config, init) => serveTrainer(main, await buildTrainer(config, { ...init, arena, onNotice })),
  })
})

/** Serves every method of the trainer's class. @returns their names, and the trainer's data */
function serveTrainer(main: ThreadCalls<MainCalls>, trainer: Trainer) {
  const { layout, description, steady, stage, slice, expert } = trainer
  const methods = Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(trainer))).flatMap(
    ([name, { value }]) => (name !== 'constructor' && typeof value === 'function' ? [[name, value.bind(trainer)]] : []),
  )
  if (trainer.workSparse) methods.push(['workSparse', withoutGarbage(trainer.workSparse)])
  main.serve(Object.fromEntries(methods))
  const reduce: GradientReducer = (gradient, step) => main.call('reduce', gradient, step)
  main.serve<Partial<TrainerCalls>>({
    run: (until, onStep, signal, reduces) => trainer.run(until, onStep, signal, reduces ? reduce : undefined),
    pass: (...call) => ((stage ?? slice) as ShardLink<unknown, unknown>).pass(...call) as Promise<never>,
    pace: pace => stage?.pace?.(pace),
    readExpert: moment => expert!.read(moment),
    writeExpert: state => expert!.write(state),
  })
  const pass: ShardLink<unknown, never>['pass'] = async (call, values, answer, signal) => {
    signal.throwIfAborted()
    return await main.call('pass', call, values, answer, signal).catch(error => {
      throw signal.aborted ? signal.reason : error
    })
  }
  stage?.connect({ pass })
  slice?.connect({ pass })
  return {
    methods: methods.map(([name]) => name as keyof Trainer),
    layout,
    description,
    steady: steady?.shared,
    stage: stage && placeOf(stage),
    slice: slice && { ...placeOf(slice), layers: slice.layers },
    hasExpert: Boolean(expert),
  }
}

/** Leaves none of a call's megabytes in this thread, where they would set off a full collection every few steps. */
function withoutGarbage(work: NonNullable<Trainer['workSparse']>): typeof work {
  return async call => {
    const { fields, bytes } = await work(call)
    freeBytes(call.bytes)
    return { fields, bytes: handOver(bytes) }
  }
}

/** Returns a stage or slice without its functions. */
function placeOf({ index, count, activations, places, layouts }: NonNullable<Trainer['stage' | 'slice']>) {
  return { index, count, activations, places, layouts }
}
