import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
// @ts-expect-error The package has no types.
import { Provider } from 'oidc-provider'

type Accounts = Readonly<Record<string, Readonly<Record<string, unknown>>>>

/** Never called. */
export const CALLBACK = 'https://console.test/console/callback'

export interface OidcProvider extends AsyncDisposable {
  readonly url: string
  /** Paths of all requests so far. */
  readonly requests: readonly string[]
  /** Does what a person does in the browser. */
  approve(userCode: string, account: string): Promise<void>
  /** Does what a person does after a redirect to the issuer. @returns where the issuer sends the browser back to */
  authorize(address: string, account: string): Promise<string | undefined>
  /** Signs with a new key from now on, and publishes only that one. Forgets all grants. */
  rotate(): void
}

/** The certified issuer `oidc-provider` with its defaults, a public client and both flows. */
export async function startOidcProvider(accounts: Accounts): Promise<OidcProvider> {
  const requests: string[] = []
  let answer: RequestListener
  const server = createServer((request, response) => {
    requests.push(request.url ?? '')
    answer(request, response)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const rotate = (): void => {
    const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })
    answer = new Provider(url, {
      jwks: { keys: [{ ...key, kid: randomUUID() }] },
      clients: [
        {
          client_id: 'meridian',
          token_endpoint_auth_method: 'none',
          grant_types: ['urn:ietf:params:oauth:grant-type:device_code', 'authorization_code', 'refresh_token'],
          response_types: ['code'],
          redirect_uris: [CALLBACK],
        },
      ],
      features: { deviceFlow: { enabled: true } },
      claims: { email: ['email', 'email_verified'], groups: ['groups'], teams: ['teams'] },
      findAccount: (_: unknown, sub: string) => ({ accountId: sub, claims: () => ({ ...accounts[sub], sub }) }),
    }).callback()
  }
  rotate()
  return {
    url,
    requests,
    rotate,
    approve: async (userCode, account) =>
      void (await submitForms(`${url}/device`, { user_code: userCode, login: account, password: 'any' })),
    authorize: (address, account) => submitForms(address, { login: account, password: 'any' }),
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections()
      server.close()
      await once(server, 'close')
    },
  }
}

/** Follows redirects and submits each form, until a page has none. @returns a redirect to the callback */
async function submitForms(start: string, entries: Readonly<Record<string, string>>): Promise<string | undefined> {
  const cookies = new Map<string, string>()
  let [address, request]: [string, RequestInit] = [start, {}]
  for (let step = 0; step < 20; step += 1) {
    const headers = { cookie: [...cookies.values()].join('; ') }
    const response = await fetch(address, { ...request, headers, redirect: 'manual' })
    for (const [cookie = ''] of response.headers.getSetCookie().map((line) => line.split(';')))
      cookies.set(cookie.slice(0, cookie.indexOf('=')), cookie)
    const page = await response.text()
    if (response.status >= 400) throw new Error(`${address} answered ${response.status}: ${page}`)
    const location = response.headers.get('location')
    const next = location ?? /<form[^>]* action="([^"]+)"/.exec(page)?.[1]
    if (next === undefined || next.startsWith(CALLBACK)) return next
    const hidden = [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)]
    const body = new URLSearchParams({ ...entries, ...Object.fromEntries(hidden.map((found) => found.slice(1))) })
    address = new URL(next, address).href
    request = location === null ? { method: 'POST', body } : {}
  }
  throw new Error('the issuer shows forms without end')
}
