import morphdom from 'morphdom'

/**
 * Does what `replaceChildren` does, but changes the elements that are there. A click is lost if its button is replaced
 * between press and release, and so are the focus and a selection of text.
 *
 * An element with a `data-key` is only ever matched with one of the same key, so that a pressed button cannot turn into
 * another row's. Listeners belong on the target, since the new elements may be discarded.
 */
export function updateChildren(target: HTMLElement, ...children: readonly Node[]): void {
  const next = document.createElement(target.tagName)
  next.append(...children)
  morphdom(target, next, {
    childrenOnly: true,
    getNodeKey: node => (node instanceof HTMLElement ? node.dataset.key : undefined),
  })
}
