import { byId, setText } from '../element.ts'
import { count, whole } from '../format.ts'
import type { ServedModel } from './answering-model.ts'

/** Says what model answers here, and what may be expected of it. */
export function showModel({ id, parameters, context_length, chat_template }: ServedModel): void {
  document.title = `${id} · Murmuration`
  setText(byId('title', HTMLElement), id)
  setText(byId('model', HTMLElement), id)
  const size = parameters === undefined ? [] : [`${count(parameters)} parameters`]
  const room = context_length === undefined ? [] : [`a context of ${whole(context_length)} tokens`]
  setText(byId('facts', HTMLElement), [...size, ...room].join(', '))
  byId('continues', HTMLElement).hidden = chat_template !== false
}
