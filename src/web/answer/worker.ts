import { plainChat } from '../../compute/data/chat/chat-template.ts'
import { errorToData } from '../../core/errors.ts'
import { runThread, type ThreadPort } from '../../core/threads/thread.ts'
import { byName, type ServedModel } from '../../serve/served-model.ts'
import type { AskModel, ModelOnDevice, OpeningModel, OpenModel } from '../api/answer-protocol.ts'
import { answer } from './answer.ts'
import { cachedModel } from './cached-model.ts'
import { openModel } from './open-model.ts'

/** Entry point of the worker that writes with a model on this device. It needs no network once it has the model. */
runThread(async (page: ThreadPort<OpeningModel, AskModel>, { file }: OpenModel) => {
  try {
    const { name, blob, isOffline } = file
      ? { name: file.name, blob: file, isOffline: false }
      : await cachedModel((received, bytes) => page.postMessage({ type: 'loading', received, bytes }))
    const model = await openModel(blob, name.replace(/\.gguf$/, ''))
    page.onMessage(question => void answer(question, byName(model)))
    page.postMessage({ type: 'opened', model: description(model), isOffline })
  } catch (error) {
    page.postMessage({ type: 'failed', error: errorToData(error, 'BACKEND_UNAVAILABLE') })
  }
})

const description = ({ name, generator, parameters, chat }: ServedModel): ModelOnDevice => ({
  id: name,
  context_length: generator.context,
  parameters,
  chat_template: chat !== plainChat,
})
