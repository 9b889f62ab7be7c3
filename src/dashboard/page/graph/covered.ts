/** How far what lies over the graph reaches in from its sides, CSS pixels: peers are not placed there. */
export interface Covered {
  readonly top: number
  readonly right: number
  readonly bottom: number
}

/**
 * Measures what covers the graph. The switch lies along the upper side, the legend along the lower one, and the card
 * beside the peers, or over the page.
 */
export function coveredBy(
  sky: HTMLElement,
  { colours, legend, card }: Readonly<Record<'colours' | 'legend' | 'card', HTMLElement>>,
): Covered {
  const beside = !card.hidden && getComputedStyle(card).position === 'absolute'
  return {
    top: colours.offsetTop + colours.offsetHeight,
    right: beside ? sky.getBoundingClientRect().right - card.getBoundingClientRect().left : 0,
    bottom: legend.offsetHeight,
  }
}
