import type { Page } from 'playwright-core'

/** The windows at which every page's layout is tested. */
export const SCREENS = { desktop: { width: 1280, height: 800 }, phone: { width: 390, height: 844 } } as const

export type Screen = keyof typeof SCREENS

type Range = readonly [least: number, most?: number]

/** What must hold for a part of a page. Every part must be displayed, and lie between the window's left and right edge. */
interface PartRule {
  /** The part's font size, width and height, in CSS pixels. */
  readonly text?: Range
  readonly width?: Range
  readonly height?: Range
  /** The part is wholly in the window without scrolling, and its middle is neither covered nor cut off. */
  readonly inSight?: boolean
  /** The margins to the window's left and right edge are equal. */
  readonly centred?: boolean
  /** Selectors of the parts that this one follows without overlapping them. */
  readonly below?: string
  readonly rightOf?: string
}

/** Rules by selector. Each applies to the first element that its selector finds. */
export type Layout = Readonly<Record<string, PartRule>>

/** Pixels by which rounding and borders may move an edge. */
const SLACK = 2

/**
 * Says in one line each how a page departs from a layout, so that a test can expect an empty list. No page may scroll
 * sideways. The page must have drawn its content already.
 */
export async function layoutFaults(page: Page, layout: Layout): Promise<string[]> {
  const window = page.viewportSize()!
  const pageWidth = await page.evaluate<number>('document.documentElement.scrollWidth')
  const faults = pageWidth > window.width ? [`the page is ${pageWidth} px wide`] : []
  for (const [selector, rule] of Object.entries(layout))
    faults.push(...(await partFaults(page, selector, rule)).map(fault => `${selector} ${fault}`))
  return faults.map(fault => `${window.width}×${window.height}: ${fault}`)
}

async function partFaults(page: Page, selector: string, rule: PartRule): Promise<string[]> {
  const part = await measure(page, selector)
  if (!part) return ['is not displayed']
  const window = page.viewportSize()!
  const { left, right, top, bottom } = part
  const [above, beside] = await Promise.all([rule.below, rule.rightOf].map(other => other && measure(page, other)))
  const isInWindow = top >= -SLACK && bottom <= window.height + SLACK
  return [
    ...(['text', 'width', 'height'] as const).map(size => {
      const [least = 0, most = Infinity] = rule[size] ?? []
      return (part[size] < least || part[size] > most) && `has a ${size} of ${part[size]} px, not ${least} to ${most}`
    }),
    (left < -SLACK || right > window.width + SLACK) && `sticks out: it spans ${left} to ${right} px`,
    rule.inSight && !(isInWindow && part.isOnTop) && `is out of sight, at ${top} to ${bottom} px`,
    rule.centred && Math.abs(left - (window.width - right)) > SLACK && `is off centre, at ${left} to ${right} px`,
    rule.below && !(above && top >= above.bottom - SLACK) && `is not below ${rule.below}`,
    rule.rightOf && !(beside && left >= beside.right - SLACK) && `is not to the right of ${rule.rightOf}`,
  ].filter(fault => typeof fault === 'string' && fault !== '') as string[]
}

type Measures = Record<'left' | 'right' | 'top' | 'bottom' | 'width' | 'height' | 'text', number> & { isOnTop: boolean }

async function measure(page: Page, selector: string): Promise<Measures | undefined> {
  const part = page.locator(selector).first()
  if (!(await part.isVisible())) return undefined
  return await part.evaluate(element => {
    const { ownerDocument } = element
    const { left, right, top, bottom, width, height } = element.getBoundingClientRect()
    const text = Number.parseFloat(ownerDocument.defaultView.getComputedStyle(element).fontSize)
    const isOnTop = element.contains(ownerDocument.elementFromPoint(left + width / 2, top + height / 2))
    return { left, right, top, bottom, width, height, text, isOnTop }
  })
}
