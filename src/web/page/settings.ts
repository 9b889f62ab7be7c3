import { recall, remember } from '../../browser/browser-memory.ts'
import { byId } from '../../browser/element.ts'
import type { JoinSettings } from '../api/page-protocol.ts'
import { deviceKind, hasGpu, mostThreads, usualThreads } from './device.ts'

const KEY = 'murmuration-device'

export interface Settings {
  read(): Pick<JoinSettings, 'name' | 'threads' | 'backend'>
  /** Computes on the processor from now on. @returns whether it did not before */
  giveUpGpu(): boolean
}

/** Creates the form for this device's name and what it computes with. The browser remembers both. */
export function settingsForm(changed: () => void): Settings {
  const form = byId('settings-form', HTMLFormElement)
  const name = byId('peer-name', HTMLInputElement)
  const threads = byId('threads', HTMLInputElement)
  const backend = byId('backend', HTMLSelectElement)
  const gpu = byId('gpu', HTMLOptionElement)
  const kept = new URLSearchParams(recall(KEY))

  name.placeholder = deviceKind()
  name.value = kept.get('name') ?? ''
  threads.max = String(mostThreads())
  threads.disabled = mostThreads() === 1
  threads.value = String(Math.min(mostThreads(), Number(kept.get('threads')) || usualThreads()))
  showSecureLink()
  void hasGpu().then(has => {
    gpu.disabled = !has
    if (has) backend.value = kept.get('backend') ?? 'webgpu'
    if (has) changed()
  })

  form.addEventListener('submit', event => event.preventDefault())
  form.addEventListener('change', () => {
    if (!form.reportValidity()) return
    remember(KEY, new URLSearchParams({ name: name.value, threads: threads.value, backend: backend.value }).toString())
    changed()
  })
  return {
    read: () => ({
      name: (name.validity.valid && name.value.trim()) || name.placeholder,
      threads: threads.validity.valid ? threads.valueAsNumber : usualThreads(),
      backend: backend.value === 'webgpu' ? 'webgpu' : 'cpu',
    }),
    giveUpGpu() {
      const hadGpu = backend.value === 'webgpu'
      backend.value = 'cpu'
      return hadGpu
    },
  }
}

/** Links to the same server at https, where browsers allow a page more. */
function showSecureLink(): void {
  byId('insecure', HTMLElement).hidden = isSecureContext
  byId('secure-link', HTMLAnchorElement).href = location.href.replace(/^http:/, 'https:')
}
