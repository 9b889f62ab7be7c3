import { rm } from 'node:fs/promises'
import { SCREENS } from '../../support/layout.ts'
import type { Camera } from '../camera.ts'

/** The run has to be under way, so it begins anew each time. */
const DIRECTORY = 'runs/pictures/volunteer'

export async function pictures(camera: Camera): Promise<void> {
  await rm(DIRECTORY, { recursive: true, force: true })
  const start = ['start', '--name', 'ada', '--wait-for', '2', '--directory', DIRECTORY]
  const url = await camera.served([...start, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns'], ['--web', '127.0.0.1:0'])
  await camera.shoot('volunteer', url, { viewport: SCREENS.phone }, async page => {
    await page.locator('#cost dd', { hasText: 'MB' }).nth(1).waitFor()
  })
}
