import { once } from 'node:events'
import { createServer } from 'node:http'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { describeInChromium, loaded, seriousFindings } from '../../support/browser.ts'
import { startConsoleWorld } from '../../support/console-world.ts'
import { copiedTo, killRegion } from '../../support/test-world.ts'

const MARKUP = `it's <img src=x id=injected> & <b>bold</b>`
const PATIENCE = { timeout: 60_000, interval: 200 }

// `console-tour.test.ts` has the other dialogs, the login, and every screen in every state.
describeInChromium('the console in Chromium', () => {
  const stack = new AsyncDisposableStack()
  let lab, admin, viewer
  const findKey = async (page, key) => {
    await page.locator('.map-marker').first().waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type(`${key}\n`)
    return page.getByRole('button', { name: 'Transfer…' })
  }
  const look = async (page) => {
    expect.soft(await seriousFindings(page)).toEqual([])
    expect.soft(await page.locator('#injected').count()).toBe(0)
  }

  beforeAll(async () => {
    lab = await startConsoleWorld(stack, [1, 1, 1])
    ;[admin, viewer] = await Promise.all([
      lab.openAs(),
      lab.openAsViewer(),
      lab.createKeyspace('cities', { '': ['us-east', 'eu-west'], SG: ['ap-southeast', 'eu-west'] }),
    ])
    for (const key of ['FR', 'SG']) {
      const plan = () => lab.send(`GET /v1/transfers:plan?keyspace=cities&key=${key}&target=eu-west`)
      await vi.waitFor(async () => expect((await plan()).transfers[0]?.obstacles).toEqual([]), PATIENCE)
    }
  }, 240_000)
  afterAll(() => stack.disposeAsync())

  it('finds a key, and transfers its range after a dry run', async () => {
    const { page } = admin
    await (await findKey(page, 'cities/FR')).click()
    await page.getByText('Nothing prevents it.').waitFor()
    expect(await lab.ownerOf('cities', 'FR')).toBe('us-east')
    await page.getByLabel('Reason').fill(MARKUP)
    await look(page)
    await page.getByRole('button', { name: 'Transfer', exact: true }).click()
    await page.getByText('eu-west owns the range.').waitFor()
    expect(await lab.ownerOf('cities', 'FR')).toBe('eu-west')
    await page.getByRole('button', { name: 'Done' }).click()
    await page.getByText(MARKUP).waitFor()
    await look(page)
  })

  it('has no serious finding of axe on any screen, and keeps markup as text', async () => {
    const loss = () => lab.send('GET /v1/regions/ap-southeast:predictLoss')
    await expect.poll(loss, PATIENCE).toMatchObject(copiedTo('eu-west'))
    // The takeover of the last test takes ten seconds. They pass meanwhile.
    await killRegion(lab.world, 'ap-southeast')
    const { page } = admin
    for (const [at, name] of [
      'Ranges',
      'Regions',
      'Operations',
      'Rollouts',
      'Latency tax',
      'Drills',
      'Audit',
    ].entries()) {
      await page.emulateMedia({ colorScheme: at % 2 === 0 ? 'light' : 'dark' })
      await page.getByRole('navigation').getByRole('link', { name }).first().click()
      await loaded(page)
      if (name === 'Audit') await page.getByText(MARKUP).first().waitFor()
      await look(page)
    }
  })

  it('has no route that serves a caller without an identity', async () => {
    const { paths } = await lab.send('GET /v1/openapi.json')
    const routes = Object.entries(paths).flatMap(([path, verbs]) =>
      Object.keys(verbs).map((verb) => `${verb.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, '1')}`),
    )
    expect(routes.length).toBeGreaterThan(80)
    for (const route of routes.filter((each) => each !== 'GET /v1/openapi.json'))
      expect.soft((await lab.stranger.call(route)).status, route).toBe(401)
  })

  it('lets a page of another origin do nothing', async () => {
    const site = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1')
    using cleanup = new DisposableStack()
    // Chromium opens connections in advance, for which `close` alone would wait.
    cleanup.defer(() => site.close().closeAllConnections())
    await once(site, 'listening')
    // It closes with its context. Chromium may ignore a `close` during a navigation (crbug.com/536385539).
    const page = await admin.page.context().newPage()
    await page.goto(`http://127.0.0.1:${site.address().port}/`)
    const answered = page.waitForResponse((response) => response.request().method() === 'POST')
    await page.evaluate((origin) => {
      const form = Object.assign(document.createElement('form'), { method: 'POST', action: `${origin}/v1/keyspaces` })
      document.body.appendChild(form).submit()
    }, admin.origin)
    expect((await answered).status()).toBe(403)
    const direct = lab.send('POST /v1/keyspaces', { keyspace: 'x' }, { origin: 'https://example.org' })
    await expect(direct).rejects.toThrow('403')
  })

  it('shows a takeover on a page that was open before it', async () => {
    const { page } = viewer
    await expect.poll(() => lab.ownerOf('cities', 'SG'), PATIENCE).toBe('eu-west')
    await page.getByRole('heading', { name: 'ap-southeast is lost' }).waitFor()
    await page.locator('.map-marker.lost').waitFor()
    await page.getByText('1 range taken over').waitFor()
    expect(await page.locator('.map-flow').count()).toBe(2)
    await look(page)
  })

  it('refuses a viewer', async () => {
    const { page } = viewer
    expect(await (await findKey(page, 'cities/FR')).getAttribute('aria-disabled')).toBe('true')
    const status = await page.evaluate(async () => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' } }
      const body = '{"key": "FR", "target": "us-east"}'
      return (await fetch(`${localStorage.relay}/v1/keyspaces/cities/ranges:transfer`, { ...request, body })).status
    })
    expect(status).toBe(403)
  })

  it('has thrown no error, and asked no other origin', () => expect([...admin.strays, ...viewer.strays]).toEqual([]))
})
