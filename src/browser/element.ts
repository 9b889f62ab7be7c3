type Attributes = Readonly<Record<string, string | number | boolean | undefined>>

/** Creates an element. Strings are inserted as text, so that no peer's name or message becomes markup. */
export function element<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[K] {
  const made = document.createElement(tag)
  setAttributes(made, attributes)
  made.append(...children)
  return made
}

/** Sets an element's attributes. `true` gives an empty attribute; `false` and undefined remove it. */
export function setAttributes(target: Element, attributes: Attributes): void {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === false) target.removeAttribute(name)
    else if (target.getAttribute(name) !== String(value)) target.setAttribute(name, value === true ? '' : String(value))
  }
}

/** Writes only what is new: an untouched text costs no layout and is not read out again. */
export function setText(target: Element, text: string): void {
  if (target.textContent !== text) target.textContent = text
}

/** Splits a message into text and code, at the backticks that mark its commands. None of it becomes markup. */
export function withCode(message: string): (Node | string)[] {
  return message.split(/`([^`]+)`/).map((text, i) => (i % 2 === 1 ? element('code', {}, text) : text))
}

/** Sets an element's text like `setText`, and shows the commands that the message marks with backticks as code. */
export function setMessage(target: Element, message: string): void {
  const next = element('span', {}, ...withCode(message))
  if (target.textContent !== next.textContent) target.replaceChildren(...next.childNodes)
}

/** The element of the page with that id; the page is wrong if there is none. */
export function byId<E extends Element>(id: string, kind: abstract new () => E): E {
  const found = document.getElementById(id)
  if (!(found instanceof kind)) throw new TypeError(`Expected index.html to have a ${kind.name} with the id ${id}`)
  return found
}

/** Creates the icon that has this name in `icons.svg`. */
export function icon(name: string): SVGSVGElement {
  const svg = document.createElementNS(SVG, 'svg')
  setAttributes(svg, { class: 'icon', 'aria-hidden': 'true' })
  const use = document.createElementNS(SVG, 'use')
  use.setAttribute('href', iconAddress(name))
  svg.append(use)
  return svg
}

/** The server puts the icons into each page, so that one can still be shown when the server has gone. */
export const iconAddress = (name: string) => `#icon-${name}`

export const SVG = 'http://www.w3.org/2000/svg'
