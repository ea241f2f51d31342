import { consoleLogin, loginHeaders } from '@meridian/gateway'
import { startIssuer } from '@meridian/global/lab-issuer'
import { expect, it } from 'vitest'
import { personOf } from '../../../packages/global/src/access/tokens.ts'
import { CALLBACK, startOidcProvider } from '../../support/oidc-provider.ts'
import { fetchIssuerKeys } from '../../../packages/server/src/issuer-keys.ts'

/** A browser that keeps the cookies of the console. */
function browserAt(url) {
  const app = consoleLogin(() => url && { url, clientId: 'meridian' })
  const jar = new Map()
  const cookie = () => [...jar].map((pair) => pair.join('=')).join('; ')
  const visit = async (path, method = 'GET') => {
    const answer = await app.request(new URL(path, CALLBACK), { method, headers: { cookie: cookie() } })
    for (const line of answer.headers.getSetCookie()) {
      expect(line).toMatch(/^__Host-.*; HttpOnly; Secure/)
      const [, name, value] = /^([^=]+)=([^;]*)/.exec(line)
      if (line.includes('Max-Age=0')) jar.delete(name)
      else jar.set(name, value)
    }
    return answer
  }
  const begin = async (next = '/console/') =>
    (await visit(`/console/login?${new URLSearchParams({ next })}`)).headers.get('location')
  return { visit, begin, cookie, session: async () => (await visit('/console/session')).json() }
}

async function approveInLab(address, groups = '') {
  const body = new URLSearchParams({ email: 'bob@example.com', groups })
  return (await fetch(address, { method: 'POST', body, redirect: 'manual' })).headers.get('location')
}

it('a login at a certified issuer names the person, returns to the view, and ends by logging out', async () => {
  await using provider = await startOidcProvider({
    bob: { email: 'bob@example.com', email_verified: true, groups: ['sre'] },
  })
  const browser = browserAt(provider.url)
  expect(await browser.session()).toEqual({ canLogIn: true, isLoggedIn: false })
  const back = await provider.authorize(await browser.begin('/console/ranges?key=a%2Fb'), 'bob')
  expect((await browser.visit(back)).headers.get('location')).toBe('/console/ranges?key=a%2Fb')
  const headers = loginHeaders(browser.cookie())
  const keys = await fetchIssuerKeys(provider.url, AbortSignal.timeout(60_000))
  const issuer = { url: provider.url, clientId: 'meridian', nameClaim: 'email', keys }
  expect(await personOf(issuer, headers.authorization.slice(7), headers['meridian-access-token'])).toEqual({
    name: 'bob@example.com',
    groups: ['sre'],
  })
  expect((await browser.visit(back)).status).toBe(400)
  await browser.visit('/console/logout', 'POST')
  expect(await browser.session()).toEqual({ canLogIn: true, isLoggedIn: false })
})

it('the answer to the login of one browser does not log another in', async () => {
  await using issuer = await startIssuer()
  const [one, other] = [browserAt(issuer.url), browserAt(issuer.url)]
  const back = new URL(await approveInLab(await one.begin()))
  const own = new URL(await other.begin())
  expect((await other.visit(back)).status).toBe(400)
  back.searchParams.set('state', own.searchParams.get('state'))
  expect(await (await other.visit(back)).text()).toContain('invalid_grant')
  expect(loginHeaders(other.cookie())).toEqual({})
})

it.each(['https://example.org/console/', '//example.org/console/', '/\\example.org', '/v1/x', '/console/login'])(
  'a login does not lead to %s',
  async (next) => {
    await using issuer = await startIssuer()
    const browser = browserAt(issuer.url)
    const answer = await browser.visit(await approveInLab(await browser.begin(next)))
    expect(answer.headers.get('location')).toBe('/console/')
  },
)

it('a long token takes several cookies, and one that is too long is refused', async () => {
  await using issuer = await startIssuer()
  const browser = browserAt(issuer.url)
  await browser.visit(await approveInLab(await browser.begin(), 'g'.repeat(7000)))
  const [, claims] = loginHeaders(browser.cookie()).authorization.split('.')
  expect(JSON.parse(Buffer.from(claims, 'base64url').toString()).groups).toEqual(['g'.repeat(7000)])
  const refused = await browser.visit(await approveInLab(await browser.begin(), 'g'.repeat(9000)))
  expect(await refused.text()).toContain('a browser can keep 11400')
})

it('without an issuer, the login says what to do', async () => {
  expect(await (await browserAt(undefined).visit('/console/login')).text()).toContain('meridian console')
})
