import type { Page } from 'playwright-core'
import type { Camera } from '../camera.ts'

const QUESTIONS = ['Explain in one sentence why the sky is blue.', 'And why is it red in the evening?']

export async function pictures(camera: Camera): Promise<void> {
  const url = await camera.served(['serve', 'HuggingFaceTB/SmolLM2-135M-Instruct'])
  for (const colorScheme of ['light', 'dark'] as const)
    await camera.shoot(`chat-${colorScheme}`, url, { colorScheme, viewport: { width: 960, height: 600 } }, converse)
}

async function converse(page: Page): Promise<void> {
  // Without chance in the answers, both themes show the same conversation.
  await page.getByText('Settings').click()
  await page.getByLabel('Temperature').fill('0')
  await page.getByText('Settings').click()
  for (const [i, question] of QUESTIONS.entries()) {
    await page.getByLabel('Your text').fill(question)
    await page.keyboard.press('Enter')
    await page.locator('.figures', { hasText: 'token' }).nth(i).waitFor()
  }
}
