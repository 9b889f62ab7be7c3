import { chatPage } from '../../browser/chat/chat-page.ts'
import { byId, setText } from '../../browser/element.ts'
import { bytes } from '../../browser/format.ts'
import { deviceModel } from './device-model.ts'

const OFFLINE =
  'Offline: the computer that serves this page does not answer. The model is the last one that this device has loaded.'

/** A conversation with the swarm's model, on this device alone. */
const model = deviceModel({
  loading: (received, all) =>
    setText(byId('facts', HTMLElement), `Loading the model: ${bytes(received)} of ${bytes(all)}`),
  opened(isOffline) {
    setText(byId('notice', HTMLElement), isOffline ? OFFLINE : '')
    if (!isOffline) void cachePage()
  },
})
const where = byId('where', HTMLElement)
where.hidden = false
setText(where, 'The model runs on this device. Nothing you write leaves it, and no network is needed.')
chatPage(model).start()

/** Lets the browser open this page without its server. Browsers do so at secure addresses alone, and some in no private window. */
async function cachePage(): Promise<void> {
  // If the browser refuses, the page still works while its server answers.
  await navigator.serviceWorker?.register('/chat-offline.js', { scope: '/chat' }).catch(() => {})
}
