import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import axe from 'axe-core'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'
import { MAIN } from './program.ts'

/** Undefined if the machine has none. */
export const CHROMIUM =
  process.env['MERIDIAN_CHROMIUM'] ??
  (process.env['PATH'] ?? '')
    .split(':')
    .flatMap((folder) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)))
    .find((path) => existsSync(path))

export const startBrowser = (): Promise<Browser> =>
  chromium.launch({ executablePath: CHROMIUM ?? '', args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'] })

/** Runs `meridian console`, and opens its link. `strays` gets errors of the page, and its requests to other origins. */
export async function openConsole(stack: AsyncDisposableStack, browser: Browser, ...args: readonly string[]) {
  const command = spawn(process.execPath, [MAIN, ...args, 'console', '--json'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(command, 'exit')
  stack.defer(async () => void (await Promise.all([ended, Promise.resolve(command.kill())])))
  const [line] = await Promise.race([once(createInterface(command.stdout), 'line'), ended])
  const { url } = JSON.parse(String(line))
  const { origin } = new URL(url)
  const context = stack.use(await browser.newContext({ viewport: { width: 1360, height: 900 }, baseURL: origin }))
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
  await page.evaluate(
    'Promise.allSettled(document.getAnimations().filter((a) => a.effect.getTiming().iterations === 1).map((a) => a.finish()))',
  )
  await page.evaluate(axe.source)
  const { violations } = await page.evaluate<axe.AxeResults>(`axe.run({ resultTypes: ['violations'] })`)
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => `${page.url()} ${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`)
}
