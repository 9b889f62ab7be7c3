import { findChromium } from './browser.ts'
import { type DeclareTest, needs } from './prerequisites.ts'

/** Declares a test that needs Chromium. They run serially: on a busy machine many pages at once starve each other. */
export const inBrowser: DeclareTest = needs(findChromium() ? undefined : 'no Chromium: install it, or set CHROMIUM')
