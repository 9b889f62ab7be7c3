import { recall, remember } from '../browser-memory.ts'

const KEY = 'murmuration-composer'

export type Control = HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement

/** Stores a control's value in the browser's tab, so that it outlasts a reload and a visit to another page. */
export function storeValue({ id, value }: Pick<Control, 'id' | 'value'>): void {
  remember(`${KEY}-${id}`, value, 'sessionStorage')
}

export function storedValue(id: string): string | undefined {
  return recall(`${KEY}-${id}`, 'sessionStorage')
}

/**
 * Gives a control the value that it had before, and stores each new one. Call it once a list has its options.
 * @param usual the value at first, and where a list no longer has the stored one
 */
export function persist(control: Control, usual: string = control.value): void {
  const stored = storedValue(control.id)
  control.value = stored ?? usual
  if (control.value !== stored) control.value = usual
  control.oninput = () => storeValue(control)
}
