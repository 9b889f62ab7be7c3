import type { Page } from 'playwright-core'
import type { RunInfo } from '../../../src/dashboard/api/run.ts'
import type { Camera } from '../camera.ts'

/** Milliseconds for the graph to come to rest. */
const SETTLE_MS = 2000

export async function pictures(camera: Camera): Promise<void> {
  const swarm = await lateMoment(camera, await camera.trained('demo', ['demo', '--steps', '200', '--no-comparison']))
  for (const colorScheme of ['light', 'dark'] as const)
    await camera.shoot(`dashboard-${colorScheme}`, swarm, { colorScheme }, drawn)
  const stages = await lateMoment(camera, await camera.trained('stages', ['demo', '--stages', '3', '--steps', '100']))
  await camera.shoot('dashboard-stages', stages, {}, drawn)
}

/** Serves a run, and returns the link to a moment at which all its peers still train. */
async function lateMoment(camera: Camera, directory: string): Promise<string> {
  const url = await camera.served(['dashboard', directory])
  const { from, lastActive } = (await (await fetch(`${url}api/run`)).json()) as RunInfo
  return `${url}#at=${Math.round(from! + 0.85 * (lastActive! - from!))}`
}

async function drawn(page: Page): Promise<void> {
  await page.locator('#curves .uplot').first().waitFor()
  await page.waitForTimeout(SETTLE_MS)
}
