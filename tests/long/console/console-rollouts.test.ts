import { connect } from '@meridian/client'
import { makeParameterVersion, makeVersion, NO_VERSION } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { change, describeInChromium, loaded, lookAt } from '../../support/browser.ts'
import { startConsoleWorld } from '../../support/console-world.ts'
import { killRegion } from '../../support/test-world.ts'

const PATIENCE = { timeout: 60_000, interval: 200 }
const CAUSE = 'the pool <b id=injected>orders</b> has only 40 connections'
const [CHECKOUT, SCHEMA] = ['parameters/checkout', 'schema/orders']

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 })

describeInChromium('rollouts in the console', () => {
  const stack = new AsyncDisposableStack()
  /** The most connections that an application can open, if it has a limit. */
  const limits = new Map()
  let lab, page, strays, viewer
  let active = NO_VERSION

  const startApplications = async ({ id, servers, hosts, proxy }) => {
    const client = stack.use(await connect({ servers, hosts, proxy, tls: lab.certificate, timeoutMs: 60_000 }))
    for (const process of [`shop-${id}-1`, `shop-${id}-2`]) {
      const apply = ({ poolSize }) => {
        if (Number(poolSize) > limits.get(process)) throw new Error(CAUSE)
      }
      await client.watchParameters('checkout', { process, apply, timeoutMs: 60_000 })
    }
  }
  const start = async (subject, { version, texts }, soak) => {
    await lab.send('POST /v1/rollouts:putTexts', { texts: texts.map((text) => text.toString('base64')) })
    const policy = { soak, regions: ['us-east', 'eu-west'] }
    await lab.send(`POST /v1/rollouts/${subject}:start`, { digest: version.digest, policy })
    return version
  }
  const setPool = (poolSize, soak = '0s') => {
    const regions = { 'ap-southeast': { timeout: '5s' } }
    const set = { audience: 'application', clients: ['admin'], values: { poolSize, timeout: '2s' }, regions }
    return start(CHECKOUT, makeParameterVersion('checkout', active, set, {}), soak)
  }
  const reaches = (subject, wanted) =>
    vi.waitFor(
      async () => expect((await lab.send(`GET /v1/rollouts/${subject}`)).rollout).toMatchObject(wanted),
      PATIENCE,
    )
  const card = (name) => page.locator('.card', { has: page.getByRole('heading', { name }) })
  const row = (of, name) => card(of).getByRole('row', { name }).waitFor()
  const look = async (name) => {
    await loaded(page)
    await lookAt(page, name)
    expect(await page.locator('#injected').count()).toBe(0)
  }

  beforeAll(async () => {
    lab = await startConsoleWorld(stack, [1, 1, 1])
    await lab.createKeyspace('orders', { '': ['us-east', 'eu-west'], 'tenant-400': ['eu-west', 'us-east'] })
    await Promise.all(lab.world.regions.map(startApplications))
    ;[{ page, strays }, viewer] = await Promise.all([lab.openAs(), lab.openAsViewer()])
  })
  afterAll(() => stack.disposeAsync())

  it('lists a subject, and shows its values in force', async () => {
    await page.getByRole('link', { name: 'Rollouts' }).click()
    await page.getByText('Nothing has been rolled out').waitFor()
    active = await setPool('20')
    await reaches(CHECKOUT, { state: 'done' })
    await page.getByRole('link', { name: CHECKOUT }).click()
    await row('Values in force', /timeout 5s applied ap-southeast 2/)
    await row('Values in force', /poolSize 20 applied .* 6/)
    await look('rollout-done')
  })

  it('shows a running rollout of a schema with its ranges, and pauses and resumes it', async () => {
    const texts = { up: 'alter table orders add note text' }
    await start(SCHEMA, makeVersion({ subject: SCHEMA, parent: NO_VERSION, label: '1.10', texts }), '1h')
    await page.goto(`/console/rollouts/${SCHEMA}`)
    await row('Ranges', /us-east owner done/)
    await row('Ranges', /eu-west owner pending/)
    await look('rollout-running')
    await change(page, 'Pause…', 'Pause', 'The rollout is paused.')
    await reaches(SCHEMA, { state: 'paused' })
    await page.getByRole('button', { name: 'Resume…' }).waitFor()
    await look('rollout-paused')
    await change(page, 'Resume…', 'Resume', 'The rollout goes on.')
    await reaches(SCHEMA, { state: 'running' })
  })

  it('leads from the World screen to the cause of a halt, which stays text', async () => {
    limits.set('shop-eu-west-2', 40)
    await setPool('50')
    await page.goto('/console/')
    await page.getByRole('heading', { name: 'A rollout has halted' }).waitFor()
    await look('rollout-world')
    await card('Needs attention').getByRole('link', { name: 'Rollouts' }).click()
    await look('rollouts')
    await page.getByRole('link', { name: CHECKOUT }).click()
    await card('Targets').getByText(CAUSE).waitFor()
    expect(await card('Targets').locator('tbody tr').count()).toBe(1)
    await row('Waves', /2 eu-west 1\sdone, 1\sfailed/)
    await look('rollout-halted')
  })

  it('refuses a viewer', async () => {
    await viewer.page.goto(`/console/rollouts/${CHECKOUT}`)
    for (const name of ['Retry…', 'Roll back…'])
      expect(await viewer.page.getByRole('button', { name }).getAttribute('aria-disabled')).toBe('true')
    const status = await viewer.page.evaluate(async (path) => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
      return (await fetch(localStorage.relay + path, request)).status
    }, `/v1/rollouts/${CHECKOUT}:rollback`)
    expect(status).toBe(403)
    await reaches(CHECKOUT, { state: 'halted' })
  })

  it('rolls back', async () => {
    await change(page, 'Roll back…', 'Roll back', 'being taken back')
    await reaches(CHECKOUT, { state: 'aborted', active })
    await row('Values in force', /poolSize 20 applied .* 6/)
    await page.getByText('aborted', { exact: true }).waitFor()
    await look('rollout-aborted')
  })

  it('retries', async () => {
    const version = await setPool('50')
    await reaches(CHECKOUT, { state: 'halted' })
    limits.clear()
    await change(page, 'Retry…', 'Retry', 'The failed targets try again.')
    await reaches(CHECKOUT, { state: 'done', active: version })
    await row('Values in force', /poolSize 50 applied .* 6/)
    const problems = async () => (await lab.send('GET /v1/overview')).overview.problems.map(({ kind }) => kind)
    await expect.poll(problems, PATIENCE).not.toContain('rollout-halted')
  })

  it('says which region does not answer', async () => {
    await killRegion(lab.world, 'ap-southeast')
    await row('Waves', /ap-southeast not known/)
    await card('Values in force').getByText('ap-southeast did not answer').waitFor()
    await look('rollout-outage')
  })

  it('has thrown no error, and asked no other origin', () => expect([...strays, ...viewer.strays]).toEqual([]))
})
