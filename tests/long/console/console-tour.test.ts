import { startIssuer } from '@meridian/global/lab-issuer'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { change, describeInChromium, loaded, lookAt, openPage } from '../../support/browser.ts'
import { startConsoleWorld } from '../../support/console-world.ts'
import { meridianProcess } from '../../support/meridian-process.ts'
import { killRegion, processesOf } from '../../support/test-world.ts'

const PATIENCE = { timeout: 60_000, interval: 200 }
const TOUR_MS_MAX = 300_000
const [US, EU, AP] = [
  ['us-east', 'eu-west'],
  ['eu-west', 'us-east'],
  ['ap-southeast', 'eu-west'],
]
const VIEWS = {
  world: '',
  ranges: 'ranges',
  range: 'ranges/cities?key=JP/Tokyo',
  region: 'regions/ap-southeast',
  operations: 'operations',
  rollouts: 'rollouts',
  tax: 'tax',
  drills: 'drills',
  audit: 'audit',
}

describeInChromium('a tour of the console', () => {
  const stack = new AsyncDisposableStack()
  let lab, issuer, page, strays
  const visit = async (view) => {
    await page.goto(`/console/${view}`)
    await loaded(page)
  }
  const tour = async (state, views = VIEWS) => {
    for (const [name, view] of Object.entries(views)) {
      await visit(view)
      await lookAt(page, `${state}-${name}`)
    }
  }

  beforeAll(async () => {
    lab = await startConsoleWorld(stack, [3, 1, 1])
    issuer = stack.use(await startIssuer({ lifeS: 3600 }))
    const unnamed = lab.send('PUT /v1/access/issuer', { url: issuer.url, clientId: issuer.clientId })
    await expect(unnamed).rejects.toThrow('400 nameClaim')
    await lab.send('PUT /v1/access/issuer', { url: issuer.url, clientId: issuer.clientId, nameClaim: 'email' })
    await lab.send('POST /v1/access:grant', { subject: 'group:sre', roles: ['global-operator'] })
    await lab.createKeyspace('cities', { '': US, CN: AP, DE: EU, FR: EU, IN: AP, JP: AP, MX: US, PL: EU, US })
    await lab.createKeyspace('orders', { '': US, 'tenant-400': EU, 'tenant-800': AP })
    await lab.createKeyspace('trial', { '': US })
    const put = await meridianProcess(lab.world.dataDir, '--timeout', '60s', 'put', 'cities/JP/Tokyo', '37 million')
    expect(put.code, put.err).toBe(0)
    ;({ page, strays } = await lab.openAs())
  }, TOUR_MS_MAX)
  afterAll(() => stack.disposeAsync())

  it(
    'signs a person in by OIDC, returns to the view, and signs out',
    async () => {
      await using own = new AsyncDisposableStack()
      const { page: bob } = await openPage(own, lab.browser, `${lab.url}/console/ranges?keyspace=orders`)
      const signIn = async (groups) => {
        await bob.getByRole('link', { name: 'Sign in with your organization' }).click()
        await bob.getByLabel('Groups').fill(groups)
        await bob.getByRole('button', { name: 'Log in' }).click()
      }
      const signOut = async () => {
        await bob.getByRole('button', { name: 'bob@example.com' }).click()
        await lookAt(bob, 'account')
        await bob.getByRole('button', { name: 'Sign out' }).click()
        await bob.getByRole('heading', { name: 'Sign in' }).waitFor()
      }
      await bob.getByRole('link', { name: 'Sign in with your organization' }).waitFor()
      await lookAt(bob, 'sign-in')
      await signIn('guests')
      await bob.getByRole('heading', { name: 'You may not see this cluster' }).waitFor()
      await lookAt(bob, 'no-role')
      await signOut()
      await signIn('sre')
      await bob.getByRole('heading', { name: '3 ranges' }).waitFor()
      expect(await bob.evaluate('document.cookie')).toBe('')
      await bob.goto('/console/')
      await bob.getByRole('button', { name: 'Pause takeovers…' }).click()
      await bob.getByText('stay unavailable until the pause ends').waitFor()
      await bob.keyboard.press('Escape')
      await signOut()
    },
    TOUR_MS_MAX,
  )

  it(
    'transfers a range, and shows every screen of a healthy cluster',
    async () => {
      await visit('ranges/cities?key=MX')
      await change(page, 'Transfer…', 'Transfer', 'eu-west owns the range.')
      await tour('healthy', { ...VIEWS, region: 'regions/us-east', range: 'ranges/cities?key=MX/Puebla' })
    },
    TOUR_MS_MAX,
  )

  it(
    'pauses and resumes takeovers, and leads to the runbook and on into the manual',
    async () => {
      const pause = async () => (await lab.send('GET /v1/overview')).overview.pause
      await visit('')
      await change(page, 'Pause takeovers…', 'Pause', 'Automatic takeovers are paused.')
      await expect.poll(pause, PATIENCE).toMatchObject({ reason: 'network maintenance' })
      await page.getByRole('listitem').filter({ hasText: 'paused' }).getByRole('link', { name: 'Runbook' }).click()
      await page.getByRole('heading', { name: 'Takeovers paused' }).waitFor()
      await lookAt(page, 'runbook')
      await page.locator('.prose a[href*=failover]').first().click()
      await page.getByRole('heading', { name: 'Pause automatic takeovers' }).waitFor()
      await lookAt(page, 'manual')
      await change(page, 'Resume…', 'Resume', 'Automatic takeovers are on.')
      await expect.poll(pause, PATIENCE).toBeUndefined()
    },
    TOUR_MS_MAX,
  )

  it(
    'approves the request of another person',
    async () => {
      const headers = { authorization: `Bearer ${await issuer.sign({ email: 'olga@example.com', groups: ['sre'] })}` }
      const remove = () => lab.stranger.call('DELETE /v1/keyspaces/trial', { headers })
      expect((await remove()).body.detail).toContain('needs a second person')
      await visit('operations')
      await change(page, 'Approve…', 'Approve it', 'Approved.')
      await expect.poll(async () => (await remove()).status, PATIENCE).toBeLessThan(300)
    },
    TOUR_MS_MAX,
  )

  it(
    'prefers a region for the global leader',
    async () => {
      await visit('tax')
      await change(page, 'Prefer a region…', 'Set the preference', 'is preferred.')
      await expect.poll(async () => (await lab.send('GET /v1/leader')).preferred, PATIENCE).not.toBe('')
    },
    TOUR_MS_MAX,
  )

  it(
    'aborts a transfer that waits for its target',
    async () => {
      await visit('operations')
      const [node] = processesOf(lab.world, 'ap-southeast').at(-1)
      lab.world.pause(node)
      using resume = new DisposableStack()
      resume.defer(() => lab.world.resume(node))
      const order = { operation: 'to-asia', key: 'US', target: 'ap-southeast', reason: 'closer to its writers' }
      await lab.send('POST /v1/keyspaces/cities/ranges:transfer', order)
      await page.getByRole('button', { name: 'Abort…' }).waitFor()
      await lookAt(page, 'running')
      await change(page, 'Abort…', 'Abort it', /aborted/)
      resume.dispose()
      await visit('operations/to-asia')
      await page.getByText('aborted', { exact: true }).waitFor()
      await lookAt(page, 'operation')
      expect((await lab.send('GET /v1/operations/to-asia')).operation.note).toContain('network maintenance')
      expect(await lab.ownerOf('cities', 'US')).toBe('us-east')
    },
    TOUR_MS_MAX,
  )

  it(
    'shows every screen without a region',
    async () => {
      await killRegion(lab.world, 'ap-southeast')
      await expect.poll(() => lab.ownerOf('cities', 'JP').catch(() => undefined), PATIENCE).toBe('eu-west')
      await tour('outage')
    },
    TOUR_MS_MAX,
  )

  it(
    'shows every screen without the global tier and without its first server, and then without any',
    async () => {
      await killRegion(lab.world, 'us-east')
      await visit('')
      await page.getByText('The global tier does not answer eu-west-s1.').waitFor()
      await tour('no-quorum')
      await visit('')
      await killRegion(lab.world, 'eu-west')
      await page.getByRole('heading', { name: 'The present state is not known' }).waitFor()
      await lookAt(page, 'no-server')
      expect(strays).toEqual([])
    },
    TOUR_MS_MAX,
  )
})
