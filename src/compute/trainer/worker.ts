import { type Arena, createArena } from '../../core/arena.ts'
import { errorToData, MurmurError } from '../../core/errors.ts'
import type { GradientReducer } from '../../core/parameters.ts'
import { runThread, type ThreadPort } from '../../core/thread.ts'
import { buildTrainer } from './build-trainer.ts'
import { restoreViews } from './frozen-views.ts'
import { ThreadLink } from './shard-port.ts'
import type { StepReport, Trainer } from './trainer.ts'
import type {
  ShardPlace,
  ToTrainer,
  TrainerCalls,
  TrainerCancellation,
  TrainerMessage,
  TrainerMethod,
  TrainerRequest,
  TrainerWorkerData,
} from './worker-protocol.ts'

type StarterPort = ThreadPort<TrainerMessage, ToTrainer>

/** Entry point of the trainer's thread. It runs nothing else, because onnxruntime blocks it for whole steps. */
runThread(async (port: StarterPort, data: TrainerWorkerData) => {
  try {
    await serveTrainer(port, data)
  } catch (error) {
    port.postMessage({ type: 'failed', error: errorToData(error, 'TRAINER_FAILED') })
  }
})

async function serveTrainer(port: StarterPort, { config, memory, views }: TrainerWorkerData): Promise<void> {
  restoreViews(config.own.models, views)
  const post = (message: TrainerMessage) => port.postMessage(message)
  const cancel = new Map<TrainerCancellation['cancel'], AbortController>()
  const building = new AbortController()
  cancel.set('building', building)
  port.onMessage(message => {
    if ('cancel' in message) {
      cancel.get(message.cancel)?.abort(new MurmurError({ code: 'CANCELLED', message: 'Cancelled by the caller' }))
    }
  })
  const arena = createArena(memory)
  const trainer = await buildTrainer(config, {
    arena,
    signal: building.signal,
    onTokenising: progress => post({ type: 'tokenising', progress }),
    onNotice: notice => post({ type: 'notice', notice }),
  })
  let reduced: PromiseWithResolvers<void> | undefined
  const answer = responder(trainer, arena, {
    onStep: report => post({ type: 'step', report }),
    reduceGradient: async (gradient, step) => {
      reduced = Promise.withResolvers()
      post({ type: 'reduce', step, gradient: arena.locate(gradient) })
      await reduced.promise
    },
  })
  const link = new ThreadLink<never, never>(port, arena)
  trainer.stage?.connect(link)
  trainer.slice?.connect(link)
  port.onMessage(message => {
    if ('cancel' in message) return
    if ('handedOver' in message) {
      link.receive(message)
      return
    }
    if ('reduced' in message) {
      reduced?.resolve()
      return
    }
    const { id } = message
    const controller = new AbortController()
    cancel.set(id, controller)
    answer(message, controller.signal)
      .then(
        reply => post({ type: 'reply', id, reply }),
        (error: unknown) => post({ type: 'error', id, error: errorToData(error, 'TRAINER_FAILED') }),
      )
      .finally(() => cancel.delete(id))
  })
  const { layout, description, steady } = trainer
  const shared = steady && { ...steady.shared, values: arena.locate(steady.shared.values) }
  post({
    type: 'ready',
    layout,
    description,
    place: placeOf(trainer),
    hasExpert: Boolean(trainer.expert),
    steady: shared,
  })
}

/** Returns the trainer's stage or slice without its functions, which cannot be sent to another thread. */
function placeOf({ stage, slice }: Trainer): ShardPlace {
  const place = ({ index, count, activations, places, layouts }: NonNullable<Trainer['stage' | 'slice']>) => {
    return { index, count, activations, places, layouts }
  }
  return {
    stage: stage && place(stage),
    slice: slice && { ...place(slice), layers: slice.layers },
  }
}

interface StepHooks {
  onStep(report: StepReport): void
  reduceGradient: GradientReducer
}

function responder(trainer: Trainer, arena: Arena, { onStep, reduceGradient }: StepHooks) {
  return async (
    { method, request }: TrainerRequest,
    signal: AbortSignal,
  ): Promise<TrainerCalls[TrainerMethod]['reply']> => {
    switch (method) {
      case 'run':
        await trainer.run(request.until, onStep, signal, request.reducing ? reduceGradient : undefined)
        return null
      case 'snapshot':
        return await trainer.snapshot(request.offset, arena.at(request.into), signal)
      case 'apply':
        return await trainer.apply(request.offset, arena.at(request.delta), request.scale, request.withSlope)
      case 'tryOut':
        return await trainer.tryOut?.(request.offset, arena.at(request.delta), request.scale)
      case 'readMoments':
      case 'mixMoments': {
        const moments = { first: arena.at(request.first), second: arena.at(request.second) }
        if (method === 'readMoments') return (await trainer.readMoments?.(request.offset, moments)) ?? false
        await trainer.mixMoments?.(request.offset, moments, request.shares)
        return null
      }
      case 'addMoments':
        await trainer.addMoments?.(request.offset, { first: arena.at(request.first), second: arena.at(request.second) })
        return null
      case 'scaleSteps':
        trainer.scaleSteps?.(request)
        return null
      case 'pass': {
        const { call, ...places } = request
        const [values, answer] = [arena.at(places.values), arena.at(places.answer)]
        if ('pass' in call) return await trainer.slice!.pass(call, values, answer, signal)
        return await trainer.stage!.pass(call, values, answer, signal)
      }
      case 'pace':
        trainer.stage?.pace?.(request)
        return null
      case 'leadSchedule':
        trainer.leadSchedule(request.lead, request.steps, request.scale, request.trunkLead)
        return null
      case 'score':
        return await trainer.score?.(request.parameters, request, signal)
      case 'evaluate':
        return await trainer.evaluate(signal, request)
      case 'save':
        return await trainer.save()
      case 'restore':
        await trainer.restore(request)
        return null
      case 'adopt':
        await trainer.adopt(request.parameters, request.step)
        return null
      case 'readExpert':
        return await trainer.expert!.read(request)
      case 'writeExpert':
        await trainer.expert!.write(request)
        return null
      case 'train':
        await trainer.train(request.shards)
        return null
      case 'takeFeedback':
        await trainer.takeFeedback(request.expert, arena.at(request.into))
        return null
      case 'applyFeedback':
        await trainer.applyFeedback(request.expert, arena.at(request.feedback), request.weight)
        return null
      case 'close':
        await trainer.close()
        return null
    }
  }
}
