import { byId, element, icon, setAttributes, setText } from '../element.ts'
import type { Kind } from './conversation.ts'
import { persist, storedValue, storeValue } from './form-memory.ts'

export interface ComposerEvents {
  send(text: string, kind: Kind): void
  stop(): void
  /** Is called when the visitor has chosen another model. */
  chooseModel(): void
}

/** The form in which the visitor writes a prompt and chooses how the model answers. */
export interface Composer {
  /** Updates the form. @param writing whether an answer is being written, which the visitor can stop */
  show(writing: boolean): void
  /** Offers a choice of models if there are several, as with adapters. @returns the chosen one */
  offerModels(ids: readonly string[]): string
  /** Offers to continue texts as well as to chat, or withdraws that offer. */
  offerText(isOffered: boolean): void
  /**
   * Offers escalation to larger models.
   * @param usual the policy that applies unless the visitor chooses another; undefined withdraws the offer
   */
  offerLarger(usual: string | undefined): void
  /** Puts a text back to be edited, before whatever has been typed since. */
  edit(text: string, kind: Kind): void
  /** Returns whether the settings are valid. If not, it shows the visitor which one is wrong. */
  checkSettings(): boolean
  /** Returns the visitor's choices as fields of an API request. */
  settings(): { temperature: number; top_p: number; max_tokens: number | undefined; escalate: string | undefined }
}

/** Nucleus sampling leaves out the improbable tokens, one of which is enough to lead a small model astray. */
const TOP_P = 0.9

const PLACEHOLDERS = { chat: 'Ask something', text: 'Begin a text' } as const

export function composer({ send, stop, chooseModel }: ComposerEvents): Composer {
  const text = byId('text', HTMLTextAreaElement)
  const go = byId('go', HTMLButtonElement)
  const kinds = byId('kinds', HTMLFieldSetElement)
  const models = byId('models', HTMLSelectElement)
  const temperature = byId('temperature', HTMLInputElement)
  const length = byId('length', HTMLInputElement)
  const escalate = byId('escalate', HTMLSelectElement)
  const escalation = byId('escalation', HTMLElement)
  const icons = { send: icon('send'), stop: icon('stop') }
  go.replaceChildren(icons.send, icons.stop) // both: what is drawn later would need the server once more
  let writing = false

  const kind = () => (kinds.querySelector<HTMLInputElement>(':checked')?.value === 'text' ? 'text' : 'chat')
  const showTemperature = () => setText(byId('temperature-shown', HTMLOutputElement), temperature.value)

  function checkSettings(): boolean {
    if (length.validity.valid) return true
    byId('settings', HTMLDetailsElement).open = true
    return length.reportValidity()
  }

  function submit(): void {
    if (writing || text.value.trim() === '' || !checkSettings()) return
    const written = text.value
    type('')
    send(written, kind())
  }

  function type(draft: string): void {
    text.value = draft
    storeValue(text)
  }

  function choose(kind: Kind): void {
    kinds.querySelector<HTMLInputElement>(`[value="${kind}"]`)!.checked = true
    text.placeholder = PLACEHOLDERS[kind]
  }

  byId('composer', HTMLFormElement).addEventListener('submit', event => {
    event.preventDefault()
    if (writing) stop()
    else submit()
  })
  // The first click has turned Send into Stop, so the second one of a double click would undo it.
  go.addEventListener('click', event => {
    if (event.detail > 1) event.preventDefault()
  })
  text.addEventListener('keydown', event => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return
    event.preventDefault()
    submit()
  })
  document.addEventListener('keydown', event => {
    if (event.key === 'Escape' && writing) stop()
  })
  kinds.addEventListener('change', () => {
    choose(kind())
    storeValue({ id: kinds.id, value: kind() })
  })
  models.addEventListener('change', chooseModel)
  temperature.addEventListener('input', showTemperature)
  for (const control of [text, temperature, length]) persist(control)
  showTemperature()

  return {
    show(now) {
      writing = now
      setAttributes(go, { 'aria-label': now ? 'Stop' : 'Send', title: now ? 'Stop (Escape)' : 'Send (Enter)' })
      icons.send.toggleAttribute('hidden', now)
      icons.stop.toggleAttribute('hidden', !now)
    },
    offerModels(ids) {
      if (Array.from(models.options, ({ value }) => value).join('\n') !== ids.join('\n')) {
        models.replaceChildren(...ids.map(id => element('option', { value: id }, id)))
        persist(models)
      }
      byId('model-choice', HTMLElement).hidden = ids.length < 2
      return models.value
    },
    offerText(isOffered) {
      if (kinds.hidden === isOffered) choose(isOffered && storedValue(kinds.id) !== 'chat' ? 'text' : 'chat')
      kinds.hidden = !isOffered
    },
    offerLarger(usual) {
      if (escalation.hidden && usual !== undefined) persist(escalate, usual)
      escalation.hidden = usual === undefined
    },
    edit(written, kind) {
      choose(kind)
      type(text.value === '' ? written : `${written}\n${text.value}`)
      text.focus()
    },
    checkSettings,
    settings: () => ({
      temperature: temperature.valueAsNumber,
      top_p: TOP_P,
      max_tokens: length.value === '' ? undefined : length.valueAsNumber,
      escalate: escalation.hidden ? undefined : escalate.value,
    }),
  }
}
