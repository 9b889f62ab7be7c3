import type { Locator } from 'playwright-core'

/** Presses an element, lets something happen, and only then releases the mouse, as a hand does on a page that changes. */
export async function slowClick(target: Locator, meanwhile: () => Promise<void>): Promise<void> {
  const { mouse } = target.page()
  await target.hover()
  await mouse.down()
  await meanwhile()
  await mouse.up()
}
