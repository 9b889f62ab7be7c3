import { byId, icon, setAttributes, setText } from '../element.ts'
import type { Kind } from './conversation.ts'

export interface ComposerEvents {
  send(text: string, kind: Kind): void
  stop(): void
}

/** The form in which the visitor writes a prompt and chooses how the model answers. */
export interface Composer {
  /** Updates the form. @param writing whether an answer is being written, which the visitor can stop */
  show(writing: boolean): void
  /** Offers to continue texts as well as to chat. @param first the kind that is selected at first */
  offerText(first: Kind): void
  /** Offers escalation to larger models. @param usual the policy that applies unless the visitor chooses another */
  offerLarger(usual: string): void
  /** Puts a text back to be edited. */
  edit(text: string, kind: Kind): void
  /** Returns the visitor's choices as fields of an API request. */
  settings(): { temperature: number; top_p: number; max_tokens: number | undefined; escalate: string | undefined }
}

/** Nucleus sampling leaves out the improbable tokens, one of which is enough to lead a small model astray. */
const TOP_P = 0.9

const PLACEHOLDERS = { chat: 'Ask something', text: 'Begin a text' } as const

export function composer({ send, stop }: ComposerEvents): Composer {
  const text = byId('text', HTMLTextAreaElement)
  const go = byId('go', HTMLButtonElement)
  const kinds = byId('kinds', HTMLFieldSetElement)
  const temperature = byId('temperature', HTMLInputElement)
  const length = byId('length', HTMLInputElement)
  const escalate = byId('escalate', HTMLSelectElement)
  const escalation = byId('escalation', HTMLElement)
  const icons = { send: icon('send'), stop: icon('stop') }
  go.replaceChildren(icons.send, icons.stop) // both: what is drawn later would need the server once more
  let writing = false

  const kind = () => (kinds.querySelector<HTMLInputElement>(':checked')?.value === 'text' ? 'text' : 'chat')

  function submit(): void {
    if (writing || text.value.trim() === '') return
    const written = text.value
    text.value = ''
    send(written, kind())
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
  text.addEventListener('keydown', event => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return
    event.preventDefault()
    submit()
  })
  document.addEventListener('keydown', event => {
    if (event.key === 'Escape' && writing) stop()
  })
  kinds.addEventListener('change', () => choose(kind()))
  temperature.addEventListener('input', () => setText(byId('temperature-shown', HTMLOutputElement), temperature.value))

  return {
    show(now) {
      writing = now
      setAttributes(go, { 'aria-label': now ? 'Stop' : 'Send', title: now ? 'Stop (Escape)' : 'Send (Enter)' })
      icons.send.toggleAttribute('hidden', now)
      icons.stop.toggleAttribute('hidden', !now)
    },
    offerText(first) {
      if (kinds.hidden) choose(first)
      kinds.hidden = false
    },
    offerLarger(usual) {
      if (escalation.hidden) escalate.value = usual
      escalation.hidden = false
    },
    edit(written, kind) {
      choose(kind)
      text.value = written
      text.focus()
    },
    settings() {
      const most = Math.round(length.valueAsNumber)
      return {
        temperature: temperature.valueAsNumber,
        top_p: TOP_P,
        max_tokens: most >= 1 ? most : undefined,
        escalate: escalation.hidden ? undefined : escalate.value,
      }
    },
  }
}
