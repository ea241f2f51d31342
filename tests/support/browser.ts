import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import axe from 'axe-core'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'
import { describe, expect } from 'vitest'
import { MAIN } from './program.ts'

const PICTURES = process.env['MERIDIAN_CONSOLE_PICTURES']
const WIDE = { width: 1360, height: 900 }
const NARROW = { width: 390, height: 800 }

/** Undefined if the machine has none. The launcher sets the variable; vitest may also run without it. */
const CHROMIUM =
  process.env['MERIDIAN_CHROMIUM'] ??
  (process.env['PATH'] ?? '')
    .split(':')
    .flatMap((folder) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)))
    .find((path) => existsSync(path))

/** A suite that needs Chromium. Without it, its name tells the totals what to do. */
export function describeInChromium(name: string, body: () => void): void {
  if (CHROMIUM !== undefined) describe(name, body)
  else describe.skip('left out: the tests of the console need Chromium: install it, or set MERIDIAN_CHROMIUM', body)
}

export const startBrowser = (): Promise<Browser> =>
  chromium.launch({ executablePath: CHROMIUM ?? '', args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'] })

/** Runs `meridian console`, and opens its link. */
export async function openConsole(stack: AsyncDisposableStack, browser: Browser, ...args: readonly string[]) {
  const command = spawn(process.execPath, [MAIN, ...args, 'console', '--json'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(command, 'exit')
  stack.defer(async () => void (await Promise.all([ended, Promise.resolve(command.kill())])))
  const [line] = await Promise.race([once(createInterface(command.stdout), 'line'), ended])
  const { url } = JSON.parse(String(line))
  return openPage(stack, browser, url)
}

/** A page in a new profile. `strays` gets errors of the page, and its requests to other origins. */
export async function openPage(stack: AsyncDisposableStack, browser: Browser, url: string) {
  const { origin } = new URL(url)
  // Without a graphics card, animations would take a core.
  const options = { viewport: WIDE, baseURL: origin, reducedMotion: 'reduce', ignoreHTTPSErrors: true } as const
  const context = stack.use(await browser.newContext(options))
  const page = await context.newPage()
  page.setDefaultTimeout(60_000)
  const strays: string[] = []
  page.on('pageerror', (error) => strays.push(error.message))
  page.on('request', (request) => request.url().startsWith(origin) || strays.push(request.url()))
  await page.goto(url)
  return { page, origin, strays }
}

/** The serious and critical findings of axe. */
export async function seriousFindings(page: Page): Promise<string[]> {
  if (await page.evaluate('globalThis.axe === undefined')) await page.evaluate(axe.source)
  const { violations } = await page.evaluate<axe.AxeResults>(`axe.run({ resultTypes: ['violations'] })`)
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => `${page.url()} ${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`)
}

/** Resolves when the screen has all its answers. */
export const loaded = (page: Page): Promise<void> => page.locator('main:has(h1):not(:has(.loading))').waitFor()

/** Checks that the page fits a narrow window, and that axe finds nothing. With a folder for pictures, it saves four. */
export async function lookAt(page: Page, name: string): Promise<void> {
  for (const [width, size] of Object.entries({ narrow: NARROW, wide: WIDE })) {
    await page.setViewportSize(size)
    await page.evaluate('new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))')
    expect.soft(await page.evaluate('document.documentElement.scrollWidth'), name).toBeLessThanOrEqual(size.width)
    if (PICTURES === undefined) continue
    const fullPage = (await page.locator('dialog, :popover-open').count()) === 0
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme })
      await page.screenshot({ path: join(PICTURES, `${name}-${width}-${colorScheme}.png`), fullPage })
    }
  }
  expect.soft(await seriousFindings(page)).toEqual([])
}

/** Opens a dialog, gives a reason, and submits it. */
export async function change(page: Page, button: string, verb: string, outcome: string | RegExp): Promise<void> {
  await page.getByRole('button', { name: button }).click()
  await page.getByLabel('Reason').fill('network maintenance')
  await loaded(page)
  await lookAt(page, `dialog-${verb.split(' ')[0]?.toLowerCase()}`)
  await page.getByRole('button', { name: verb, exact: true }).click()
  await page.getByRole('dialog').getByText(outcome).waitFor()
  await page.getByRole('button', { name: 'Done' }).click()
}
