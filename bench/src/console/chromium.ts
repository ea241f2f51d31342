import { createRequire } from 'node:module'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import { MeridianError } from '@meridian/topology'
import type { Browser, BrowserContext, BrowserType, Page } from 'playwright-core'

export const WAIT_MS_MAX = 180_000

/** @throws MeridianError UNAVAILABLE */
export function findChromium(): string {
  const path = process.env['MERIDIAN_CHROMIUM']
  if (!path) throw new MeridianError('UNAVAILABLE', 'there is no Chromium: install it, or set MERIDIAN_CHROMIUM')
  return path
}

export function startChromium(): Promise<Browser> {
  // Not imported, because Playwright cannot be joined into the compiled program.
  const { chromium } = createRequire(join(HOME, 'bench/package.json'))('playwright-core') as { chromium: BrowserType }
  const args = ['--disable-gpu', '--no-proxy-server']
  const signals = { handleSIGINT: false, handleSIGTERM: false, handleSIGHUP: false }
  return chromium.launch({ executablePath: findChromium(), args, ...signals })
}

export async function show(context: BrowserContext, url: string): Promise<Page> {
  const page = await context.newPage()
  page.setDefaultTimeout(WAIT_MS_MAX)
  await page.goto(url, { waitUntil: 'commit' })
  return page
}

/** Opens a page. `drawnMs` is the time of its own clock at which an element that fits `selector` was there. */
export async function timeToDraw(
  context: BrowserContext,
  url: string,
  selector: string,
): Promise<{ page: Page; drawnMs: number }> {
  await context.addInitScript(`globalThis.drawnMs = new Promise((resolve) =>
    new MutationObserver(() => document.querySelector(${JSON.stringify(selector)}) && resolve(performance.now()))
      .observe(document, { childList: true, subtree: true }))`)
  const page = await show(context, url)
  await page.locator(selector).first().waitFor()
  return { page, drawnMs: await page.evaluate<number>('drawnMs') }
}
