import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startApiWorld } from '../test/api-world.ts'
import { CHROMIUM, openConsole, seriousFindings, startBrowser } from '../test/browser.ts'
import { httpApi } from '../test/http-api.ts'
import { meridianProcess } from '../test/meridian-process.ts'

const MARKUP = `it's <img src=x id=injected> & <b>bold</b>`
const PATIENCE = { timeout: 60_000, interval: 200 }
/** A folder for a picture of each screen. */
const PICTURES = process.env['MERIDIAN_CONSOLE_PICTURES']

describe.skipIf(CHROMIUM === undefined)('the console in Chromium', () => {
  const stack = new AsyncDisposableStack()
  let api, browser, admin
  const meridian = async (...args) => {
    const ended = await meridianProcess(api.world.dataDir, ...args)
    expect(ended.code, ended.err).toBe(0)
  }
  const post = async (path, body) =>
    expect((await api.curl(path, '--json', JSON.stringify(body))).detail).toBeUndefined()
  const ownerOf = async (keyspace) => (await api.curl(`/v1/keyspaces/${keyspace}/ranges:lookup?key=FR`)).range?.owner
  const lose = (region) =>
    Promise.all(api.world.processes().flatMap((each) => (each.region === region ? [api.world.kill(each.name)] : [])))
  const findKey = async (page, key) => {
    await page.locator('.map-marker').first().waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type(`${key}\n`)
    return page.getByRole('button', { name: 'Transfer…' })
  }
  const look = async (name) => {
    expect.soft(await seriousFindings(admin.page)).toEqual([])
    expect.soft(await admin.page.locator('#injected').count()).toBe(0)
    if (PICTURES !== undefined) await admin.page.screenshot({ path: join(PICTURES, `${name}.png`) })
  }

  beforeAll(async () => {
    api = stack.use(await startApiWorld([1, 1, 1]))
    browser = stack.use(await startBrowser())
    for (const [keyspace, owner] of [
      ['cities', 'us-east'],
      ['towns', 'ap-southeast'],
    ]) {
      await post('/v1/keyspaces', { keyspace, owner, standbys: ['eu-west'] })
      await post(`/v1/keyspaces/${keyspace}/ranges:setReplication`, { starts: [''], replicas: 1 })
      await post(`/v1/keyspaces/${keyspace}/ranges:open`, { openings: [{ start: '' }] })
      await meridian('--timeout', '60s', 'put', `${keyspace}/FR`, 'Paris')
    }
    admin = await openConsole(stack, browser, '--data', api.world.dataDir)
  }, 240_000)
  afterAll(() => stack.disposeAsync())

  it('finds a key, and transfers its range after a dry run', async () => {
    const { page } = admin
    await (await findKey(page, 'cities/FR')).click()
    await page.getByText('Nothing prevents it.').waitFor()
    expect(await ownerOf('cities')).toBe('us-east')
    await page.getByLabel('Reason').fill(MARKUP)
    await look('transfer')
    await page.getByRole('button', { name: 'Transfer', exact: true }).click()
    await page.getByText('eu-west owns the range.').waitFor()
    expect(await ownerOf('cities')).toBe('eu-west')
    await page.getByRole('button', { name: 'Done' }).click()
    await look('range')
  })

  it('has no serious finding of axe on any screen, and keeps markup as text', async () => {
    const { page } = admin
    for (const [at, name] of ['World', 'Ranges', 'Regions', 'Operations', 'Latency tax', 'Drills', 'Audit'].entries()) {
      await page.emulateMedia({ colorScheme: at % 2 === 0 ? 'light' : 'dark' })
      await page.getByRole('navigation').getByRole('link', { name }).first().click()
      await page.locator('main :is(table, .rows, .empty, .map-marker, .audit-records)').first().waitFor()
      if (name === 'Audit') await page.getByText(MARKUP).first().waitFor()
      await look(name)
    }
  })

  it('has no route that serves a caller without an identity', async () => {
    const { paths } = await api.curl('/v1/openapi.json')
    const stranger = httpApi(`127.0.0.1:${api.world.regions[0].servers[0].split(':')[1]}`, {
      ca: await readFile(join(api.certificate, 'ca.crt')),
    })
    const routes = Object.entries(paths).flatMap(([path, verbs]) =>
      Object.keys(verbs).map((verb) => `${verb.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, '1')}`),
    )
    expect(routes.length).toBeGreaterThan(80)
    for (const route of routes.filter((each) => each !== 'GET /v1/openapi.json'))
      expect.soft((await stranger.call(route)).status, route).toBe(401)
  })

  it('refuses a viewer', async () => {
    const certs = join(api.world.dataDir, 'certs')
    await meridian('certs', 'issue', '--client', 'vera', '--dir', certs)
    await meridian('access', 'grant', 'client:vera', 'viewer')
    await using own = new AsyncDisposableStack()
    const tls = join(certs, 'issued/clients/vera')
    const { page } = await openConsole(own, browser, '--data', api.world.dataDir, '--tls', tls)
    expect(await (await findKey(page, 'cities/FR')).getAttribute('aria-disabled')).toBe('true')
    const status = await page.evaluate(async () => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' } }
      const body = '{"key": "FR", "target": "us-east"}'
      return (await fetch('/v1/keyspaces/cities/ranges:transfer', { ...request, body })).status
    })
    expect(status).toBe(403)
  })

  it('lets a page of another origin do nothing', async () => {
    await using site = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1')
    await once(site, 'listening')
    await using page = await admin.page.context().newPage()
    await page.goto(`http://127.0.0.1:${site.address().port}/`)
    const answered = page.waitForResponse((response) => response.request().method() === 'POST')
    await page.evaluate((origin) => {
      const form = Object.assign(document.createElement('form'), { method: 'POST', action: `${origin}/v1/keyspaces` })
      document.body.appendChild(form).submit()
    }, admin.origin)
    expect((await answered).status()).toBe(403)
    site.closeAllConnections()
    const direct = await api.curl('/v1/keyspaces', '-H', 'Origin: https://example.org', '--json', '{"keyspace": "x"}')
    expect(direct).toMatchObject({ status: 403 })
  })

  it('shows a takeover, and loads without a region and without the global tier', async () => {
    const { page, strays } = admin
    await page.goto('/console/')
    await lose('ap-southeast')
    await expect.poll(() => ownerOf('towns'), PATIENCE).toBe('eu-west')
    await page.locator('.map-marker.lost').waitFor()
    await page.locator('.map-flow').nth(1).waitFor({ state: 'attached' })
    await look('takeover')
    // The server of the console goes too, and with it the quorum.
    await lose('us-east')
    await page.setViewportSize({ width: 390, height: 800 })
    await page.reload()
    await page.getByText('The global tier does not answer eu-west-s1.').waitFor()
    await look('no-quorum')
    expect(strays).toEqual([])
  }, 180_000)
})
