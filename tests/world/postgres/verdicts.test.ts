import { setTimeout as delay } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describeInChromium, loaded, openConsole, startBrowser } from '../../support/browser.ts'
import { meridianProcess } from '../../support/meridian-process.ts'
import { COMMANDS } from '../../support/verdicts/commands.ts'
import type { Question, Situation } from '../../support/verdicts/question.ts'
import { ROUTES } from '../../support/verdicts/routes.ts'
import { setScene } from '../../support/verdicts/scene.ts'
import type { Scene } from '../../support/verdicts/scene.ts'
import { SCREENS } from '../../support/verdicts/screens.ts'

const STEP_MS_MAX = 400_000
/** On a busy machine, an answer may rightly say that a living region is late. So a question is repeated for so long. */
const PATIENCE_MS = 90_000
const NONSENSE = /NaN|Infinity|undefined|INTERNAL|catching up: (100|null)/

const stack = new AsyncDisposableStack()
let scene: Scene
beforeAll(async () => void (scene = await setScene(stack)), STEP_MS_MAX)
afterAll(() => stack.disposeAsync())

/** @returns the wrong answers */
async function walk(
  situation: Situation,
  questions: readonly Question[],
  ask: (line: string) => Promise<string>,
  lanes: number,
): Promise<string[]> {
  const wrong: string[] = []
  const waiting = questions.values()
  const lane = async (): Promise<void> => {
    for (const [line, last, earlier] of waiting) {
      const parts = situation === 'restarted' ? last : earlier?.[situation]
      if (parts === undefined) continue
      for (const untilMs = performance.now() + PATIENCE_MS; ; await delay(500)) {
        const text = (await ask(line)).replaceAll(/\s+/g, ' ')
        const missing = parts.filter((part) => (typeof part === 'string' ? !text.includes(part) : !part.test(text)))
        // A yes in place of a no is wrong even once.
        const isYes = /^(exit 0|status 200)/.test(text) && /^(exit|status) /.test(String(missing[0]))
        const isWrong = isYes || NONSENSE.test(text) || (missing.length > 0 && performance.now() > untilMs)
        if (isWrong) wrong.push(`${line} lacks [${missing.join(', ')}]: ${text}`)
        if (isWrong || missing.length === 0) break
      }
    }
  }
  await Promise.all(Array.from({ length: lanes }, lane))
  return wrong
}

async function screen(page: Page, line: string): Promise<string> {
  const [path, button] = line.split(' ')
  await page.goto(`/console${path}`)
  if (button !== undefined) {
    await page.getByRole('button', { name: button }).click()
    await page.getByRole('dialog').waitFor()
  }
  await loaded(page)
  return page.locator('body').innerText()
}

function walkAll(situation: Situation): void {
  it('commands and routes say what is wrong or not known', { timeout: STEP_MS_MAX }, async () => {
    const wrong = await Promise.all([
      walk(situation, COMMANDS, scene.command, 4),
      walk(situation, ROUTES, scene.route, 2),
    ])
    expect(wrong.flat()).toEqual([])
  })
  describeInChromium('the console', () => {
    it('says it too', { timeout: STEP_MS_MAX }, async () => {
      // A console that outlived the restart would go on with another server.
      await using own = new AsyncDisposableStack()
      const { page } = await openConsole(own, own.use(await startBrowser()), '--data', scene.cluster.world.dataDir)
      expect(await walk(situation, SCREENS, (line) => screen(page, line), 1)).toEqual([])
    })
  })
}

const overviewWith = (text: string): Promise<string> =>
  scene.cluster.until(`the overview has ${text}`, async () => {
    const answer = await scene.route('GET /v1/overview')
    return answer.includes(text) && answer
  })

describe('while a stream stands still', () => {
  walkAll('stopped')

  it('a drill does not begin in a lab whose ranges would stay down', async () => {
    const check = 'drill check lose-region-postgres --set region=us-east'
    // Only this program knows labs.
    const { code, out } = await meridianProcess(scene.cluster.world.dataDir, ...check.split(' '))
    expect([code, out]).toEqual([6, expect.stringContaining('2 ranges would not be taken over')])
    expect(out).not.toContain('needs a lab')
  })
})

describe('and a region is dead', () => {
  beforeAll(async () => {
    const { cluster, ap } = scene
    const processes = cluster.world.processes().filter(({ region }) => region === ap.id)
    await Promise.all(processes.map(({ name }) => cluster.kill(name)))
    await overviewWith('"state":"lost"')
    await overviewWith('its map was last heard of')
  }, STEP_MS_MAX)
  walkAll('dead')
})

describe('and the server has just started', () => {
  it('its first overview does not call the stopped standby healthy', { timeout: STEP_MS_MAX }, async () => {
    await scene.cluster.start(scene.us.processes.server)
    expect(await overviewWith('status 200')).not.toMatch(/"region":"eu-west"[^}]*"state":"healthy"/)
  })
  walkAll('restarted')

  it('status names a dead NATS, and the dead voter', async () => {
    await scene.cluster.kill('us-east/nats')
    expect(
      await walk('restarted', [['status', ['NATS does not answer', 'etcd is down at ap-southeast']]], scene.command, 1),
    ).toEqual([])
  })
})
