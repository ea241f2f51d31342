import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { startIssuer } from '@meridian/global/lab-issuer'
import { startWorld } from '@meridian/lab'
import { readPems } from '@meridian/loop'
import { findPostgres, tablesFile } from '@meridian/postgres'
import { formatTenant, httpAddressOf } from '@meridian/topology'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { describeInChromium, loaded, lookAt, openConsole, openPage, startBrowser } from '../../support/browser.ts'
import { httpApi } from '../../support/http-api.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import { MAIN } from '../../support/program.ts'

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 })
const PATIENCE = { timeout: 60_000, interval: 200 }
const SCHEMA = `create table visits (tenant text collate "C" not null, id uuid default gen_random_uuid(), primary key (tenant, id));
  create table users (id uuid primary key default gen_random_uuid());`
const MARKUP = '<script id=injected>alert(1)</script>'
/** Its rule allows one region, so it has no standby. */
const SOLO = '<b>&"x'
const AWKWARD = [MARKUP, `it's "a/b?c#d&e=%2F+"`, 'two\nlines\\', ' ', '..', `${'Läng'.repeat(200)}.`]

describeInChromium('the console of a cluster on PostgreSQL', () => {
  const stack = new AsyncDisposableStack()
  let cluster, us, eu, ap, browser, page, strays, token
  const visit = async (view) => {
    await page.goto(`/console/${view}`)
    await loaded(page)
  }
  const textOf = async (locator) => (await locator.innerText()).replaceAll(/\s+/g, ' ')
  const sees = (locator, pattern) => expect.poll(() => textOf(locator), PATIENCE).toMatch(pattern)
  const card = (title, on = page) => on.locator('.card', { has: on.getByRole('heading', { name: title }) })
  const listed = () => page.locator('td .tenant-key').allTextContents()
  const addressOf = (site) => {
    const { servers } = cluster.world.regions.find(({ id }) => id === site.id)
    return servers[0].replace(/^.*:/, '127.0.0.1:')
  }
  /** A viewer, without `meridian console`. */
  const openDirectly = async (own, site, view) => {
    const { page: direct } = await openPage(own, browser, `https://${httpAddressOf(addressOf(site))}/console/${view}`)
    await direct.context().setExtraHTTPHeaders({ authorization: `Bearer ${token}` })
    await direct.reload()
    return direct
  }
  /** Writes through the proxy of a region until it is disposed. */
  const startClient = async (site, tenant) => {
    const client = await cluster.until('a login', () => site.connectApp(0, { database: `shop/${tenant}` }))
    const stop = new AbortController()
    const writing = (async () => {
      for (; !stop.signal.aborted; await delay(100)) await client.query('insert into visits values ($1)', [tenant])
    })()
    writing.catch(() => {})
    return {
      async [Symbol.asyncDispose]() {
        stop.abort()
        await writing.finally(() => client.end())
      },
    }
  }

  beforeAll(async () => {
    const postgres = {
      programs: findPostgres()[0],
      keyType: 'text',
      tables: tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['visits'], global: ['users'] }),
      create: async (db) => void (await db.query(SCHEMA)),
      settings: { fsync: 'off' },
    }
    const release = { worldDefaults, main: MAIN, startWorld: (options) => startWorld({ ...options, postgres }) }
    cluster = stack.use(await startPostgresCluster(release))
    ;[us, eu, ap] = cluster.sites
    const run = (line) => cluster.until(line, () => cluster.command(line), MOVE_ABORTED)
    await run('range policy shop/ --max-lag any')
    await run(`home move shop --to ${us.id}`)
    const admin = await us.connectAdmin()
    stack.defer(() => admin.end())
    await cluster.until('the tenants have rows', () =>
      admin.query(
        `insert into visits select unnest($1::text[]) union all select 't' || n from generate_series(10001, 20000) n`,
        [[...AWKWARD, 'acme', SOLO]],
      ),
    )
    await admin.query(`insert into users default values; insert into visits values ('acme')`)
    await run(`tenant restrict shop/${SOLO} --to ${ap.id}`)

    const issuer = stack.use(await startIssuer({ lifeS: 3600 }))
    const api = httpApi(addressOf(us), await readPems(join(cluster.world.dataDir, 'certs/issued/local')))
    const body = { url: issuer.url, clientId: issuer.clientId, nameClaim: 'email' }
    expect((await api.call('PUT /v1/access/issuer', { body })).status).toBe(200)
    await run('access grant group:support viewer')
    token = await issuer.sign({ email: 'vera@example.com', groups: ['support'] })
    browser = stack.use(await startBrowser())
    ;({ page, strays } = await openConsole(stack, browser, '--data', cluster.world.dataDir))
  })
  afterEach(() => expect(strays).toEqual([]))
  afterAll(() => stack.disposeAsync())

  it('lists 10,000 tenants a page at a time, filters them, and shows the home', async () => {
    await page.getByRole('link', { name: 'Tenants', exact: true }).click()
    await expect.poll(listed, PATIENCE).toHaveLength(25)
    expect(await listed()).toEqual(expect.arrayContaining(AWKWARD.map(formatTenant).filter((key) => key < 't')))
    await sees(card('Global tables'), /Home us-east Copies .*behind.* Tables (public\.)?users/)
    await lookAt(page, 'tenants')
    const last = Number((await listed()).at(-1).slice(1))
    await page.getByRole('link', { name: 'Next page' }).click()
    await expect.poll(async () => (await listed())[0], PATIENCE).toBe(`t${last + 1}`)
    for (const [filter, value] of [
      ['Owner', ap.id],
      ['Rule', 'restricted'],
    ]) {
      await visit('tenants/shop')
      await page.getByLabel(filter).selectOption(value)
      await expect.poll(listed, PATIENCE).toEqual([SOLO])
    }
    await sees(page.getByRole('row', { name: SOLO }), `${SOLO} ap-southeast none only ap-southeast 1 row`)
  })

  it('finds tenants with awkward keys, and keeps them text', async () => {
    for (const [at, tenant] of AWKWARD.entries()) {
      await visit('tenants/shop')
      await page.getByLabel('Key of a tenant').fill(formatTenant(tenant))
      await page.keyboard.press('Enter')
      await sees(page.locator('main'), /1 row .*No transaction was counted/)
      expect(new URL(page.url()).searchParams.get('tenant')).toBe(tenant)
      expect(await page.locator('.page-head').textContent()).toContain(formatTenant(tenant))
      expect(await page.locator('#injected').count()).toBe(0)
      if (at === AWKWARD.length - 1) await lookAt(page, 'tenant-long')
      await page.getByRole('button', { name: 'Move…' }).click()
      await page.getByText('Nothing prevents it.').waitFor()
    }
    await lookAt(page, 'tenant-long-move')
  })

  it('shows the tax of a tenant and its traffic on the map, and moves it to its clients', async () => {
    await using _far = await startClient(ap, 'acme')
    await using _near = await startClient(eu, MARKUP)
    await visit('')
    await sees(card('Traffic across regions'), /ap-southeast to us-east [\d.]+\/s/)
    await expect.poll(() => page.locator('.map-band').count(), PATIENCE).toBe(2)
    await lookAt(page, 'traffic')
    await page.getByRole('link', { name: 'Most taxed tenants' }).click()
    await expect.poll(listed, PATIENCE).toEqual(['acme', MARKUP])
    await lookAt(page, 'taxed')
    await page.getByRole('link', { name: 'acme' }).click()
    await sees(card('Where its clients are'), /ap-southeast us-east \d+ [\d.]+ m?s/)
    await sees(card('What it would pay elsewhere'), /ap-southeast best 0 ms .*us-east now \d{3} ms/)

    await page.getByRole('button', { name: 'Move…' }).click()
    await sees(page.getByRole('dialog'), /acme had 1 transaction .*users.* meridian tenant move shop\/acme --to ap-/)
    await page.getByLabel('Reason').fill('closer to its clients')
    await lookAt(page, 'tenant-move')
    await page.getByRole('button', { name: 'Move', exact: true }).click()
    await page.getByText('The move runs.').waitFor()
    await page.getByText('ap-southeast owns the tenant.').waitFor()
    await page.getByRole('button', { name: 'Done' }).click()
    expect(JSON.parse(await cluster.command('tenant show shop/acme --json')).owner).toBe(ap.id)
    await sees(page.locator('.stats'), 'Owner ap-southeast')
    await sees(page.locator('.tax-owners'), 'us-east ap-southeast')
    await sees(card('Placement'), /Standbys \S+ [\d.]+ m?s behind/)
    await lookAt(page, 'tenant')
  })

  it('moves the home of the global tables', async () => {
    await visit('tenants/shop')
    await page.getByRole('button', { name: 'Move the home…' }).click()
    await page.getByLabel('New home').selectOption(ap.id)
    await sees(page.getByRole('dialog'), /Nothing prevents it.* meridian home move shop --to ap-southeast/)
    await page.getByLabel('Reason').fill('most users sign up there')
    await lookAt(page, 'home-move')
    await page.getByRole('button', { name: 'Move', exact: true }).click()
    await page.getByText('ap-southeast is the home.').waitFor()
    await page.getByRole('button', { name: 'Done' }).click()
    expect(JSON.parse(await cluster.command('home show shop --json')).owner).toBe(ap.id)
    await sees(card('Global tables'), /Home ap-southeast Copies \S+ [\d.]+ m?s behind \S+ [\d.]+ m?s behind/)
  })

  it('lets a viewer look, and not move', async () => {
    await using own = new AsyncDisposableStack()
    const viewer = await openDirectly(own, us, 'tenants/shop?tenant=acme')
    const isRefused = async (name) => {
      const button = viewer.getByRole('button', { name })
      expect(await button.getAttribute('aria-disabled')).toBe('true')
      await button.click({ force: true })
      expect(await viewer.getByRole('dialog').count()).toBe(0)
    }
    await viewer.locator('.tax-plot').waitFor()
    await isRefused('Move…')
    await lookAt(viewer, 'tenant-viewer')
    await viewer.getByRole('link', { name: 'Tenants of shop' }).click()
    await isRefused('Move the home…')
  })

  it('leaves the server of a region that is cut off, and tells who cannot write and what was lost', async () => {
    await using own = new AsyncDisposableStack()
    own.use(await startClient(eu, MARKUP))
    const viewer = await openDirectly(own, ap, 'tenants/shop')
    await viewer.getByText('Live from ap-southeast').waitFor()
    ;({ page, strays } = await openConsole(stack, browser, '--data', cluster.world.dataDir, '--region', ap.id))
    await page.getByText('Live from ap-southeast').waitFor()
    await ap.sql('select')
    const cut = await cluster.world.faults.begin({ kind: 'cut', region: ap.id, direction: 'both' })
    await ap.sql(`insert into visits values ('acme')`)

    await page.getByText('The console has left ap-southeast').waitFor()
    const outage = card('Outage of shop in ap-southeast')
    await sees(outage, /Cannot write perhaps 1 tenant .*Began \d+ (s|min) ago .*Lost transactions not known/)
    await sees(
      outage,
      /<b>&"x may still write .*residency.* Global tables taken over .* acme taken over by .*not known/,
    )
    await lookAt(page, 'on-call')

    const offer = await viewer.getByRole('link', { name: eu.id }).and(viewer.locator('.button')).getAttribute('href')
    expect(offer).toBe(`https://${httpAddressOf(cluster.world.regions[1].servers[0])}/console/tenants/shop`)
    await lookAt(viewer, 'cut-off')
    await page.getByRole('link', { name: SOLO }).click()
    await sees(page.locator('main'), /It may be down.* no standby .*Owner ap-southeast may be down now/)
    await lookAt(page, 'tenant-stopped')

    await visit('tenants/shop')
    await sees(page.getByRole('row', { name: SOLO }), 'ap-southeast may be down')
    await lookAt(page, 'tenants-outage')

    // The region that is cut off cannot delete its rows.
    await cluster.command(`tenant restrict shop/acme --to ${us.id},${eu.id} --no-wait`)
    await visit('')
    await page.getByRole('link', { name: 'All tenants that were hit' }).click()
    await sees(page.locator('main'), /Broken residency rules 1 tenant .* acme .*but ap-southeast still has its rows/)
    expect(await page.locator('main b').count()).toBe(0)
    await lookAt(page, 'outage')

    await cut.end(AbortSignal.timeout(PATIENCE.timeout))
    await visit('')
    await card('Past outages').waitFor()
    await lookAt(page, 'after-outage')
    await page.getByRole('link', { name: 'Pauses and losses' }).first().click()
    await sees(page.locator('.stats'), /Cannot write nobody now .*Lost transactions 1 /)
    await lookAt(page, 'outage-over')
    await page.getByRole('link', { name: 'Lost transactions' }).click()
    await expect.poll(listed, PATIENCE).toEqual(['acme'])
  })
})
