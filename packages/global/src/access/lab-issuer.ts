import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { MeridianError, messageOf } from '@meridian/topology'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'

/** What a token says about somebody. */
type Claims = Readonly<Record<string, unknown>>

/** An issuer of OpenID Connect with the device flow and the code flow, on 127.0.0.1. For the lab and for tests: it believes every name. */
export interface LabIssuer extends AsyncDisposable {
  readonly url: string
  /** The client that its tokens are for. */
  readonly clientId: string
  /** Signs a token. `claims` may replace those that a valid one has. */
  sign(claims: Claims): Promise<string>
  /** Signs with a new key from now on, and publishes only that one. */
  rotate(): Promise<void>
}

const CODE_FIELD = '<p><label>Code <input name="code" required autofocus></label>'
const loginPage = (field: string): string => `<!doctype html>
<title>Log in to the lab of Meridian</title>
<form method="post">
  ${field}
  <p><label>E-mail <input name="email" value="bob@example.com" required></label>
  <p><label>Groups <input name="groups" placeholder="sre dba"></label>
  <p><button>Log in</button>
</form>
`

/** @throws MeridianError PORT_IN_USE */
export async function startIssuer({ clientId = 'meridian', lifeS = 600, port = 0 } = {}): Promise<LabIssuer> {
  const newKey = async () => ({ ...(await generateKeyPair('ES256')), kid: crypto.randomUUID() })
  let key = await newKey()
  /** The claims that somebody approved, by the device code. */
  const devices = new Map<string, { readonly userCode: string; claims?: Claims }>()
  /** The claims that somebody approved, by the authorization code and the PKCE challenge. */
  const codes = new Map<string, Claims>()
  const refreshes = new Map<string, Claims>()

  const server = createServer((request, response) => void answer(request, response).catch(() => response.destroy()))
  server.listen(port, '127.0.0.1')
  await once(server, 'listening').catch((cause: unknown) => {
    throw new MeridianError('PORT_IN_USE', `${messageOf(cause)}: name another port with --port`, { cause })
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  const sign = (claims: Claims): Promise<string> => {
    const nowS = Math.floor(Date.now() / 1000)
    return new SignJWT({
      iss: url,
      aud: clientId,
      iat: nowS,
      exp: nowS + lifeS,
      sub: 'somebody',
      email_verified: true,
      ...claims,
    })
      .setProtectedHeader({ alg: 'ES256', kid: key.kid })
      .sign(key.privateKey)
  }
  const tokens = async (claims: Claims) => {
    const refresh = crypto.randomUUID()
    refreshes.set(refresh, claims)
    return { access_token: 'unused', token_type: 'Bearer', id_token: await sign(claims), refresh_token: refresh }
  }

  async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const send = (status: number, body: object): void => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
    }
    const show = (status: number, page: string): void => {
      response.writeHead(status, { 'content-type': 'text/html; charset=utf-8', 'x-frame-options': 'deny' }).end(page)
    }
    const { host, origin = url } = request.headers
    if (`http://${host}` !== url || origin !== url) return show(403, `Other web pages are refused. Use ${url}\n`)
    const form = new URLSearchParams(await text(request))
    const { pathname, searchParams: query } = new URL(request.url ?? '', url)
    const person = (): Claims => {
      const email = form.get('email') ?? ''
      return { sub: email, email, groups: form.get('groups')?.match(/[^\s,]+/g) ?? [] }
    }
    switch (pathname) {
      case '/.well-known/openid-configuration':
        return send(200, {
          issuer: url,
          jwks_uri: `${url}/keys`,
          authorization_endpoint: `${url}/authorize`,
          token_endpoint: `${url}/token`,
          device_authorization_endpoint: `${url}/device`,
          id_token_signing_alg_values_supported: ['ES256'],
          scopes_supported: ['openid', 'email', 'groups', 'offline_access'],
        })
      case '/keys':
        return send(200, { keys: [{ ...(await exportJWK(key.publicKey)), kid: key.kid, alg: 'ES256', use: 'sig' }] })
      case '/device': {
        const [deviceCode, userCode] = [crypto.randomUUID(), crypto.randomUUID().slice(0, 8)]
        devices.set(deviceCode, { userCode })
        return send(200, {
          device_code: deviceCode,
          user_code: userCode,
          verification_uri: `${url}/approve`,
          expires_in: 600,
          interval: 1,
        })
      }
      case '/approve': {
        if (request.method !== 'POST') return show(200, loginPage(CODE_FIELD))
        const device = [...devices.values()].find(({ userCode }) => userCode === form.get('code')?.trim())
        if (device === undefined) return show(404, 'Nobody waits with this code. Enter the one of: meridian login\n')
        device.claims = person()
        return show(200, 'You are logged in. Go back to the terminal.\n')
      }
      case '/authorize': {
        const back = URL.parse(query.get('redirect_uri') ?? '')
        if (back?.pathname.endsWith('/console/callback') !== true) return show(400, 'Begin the login in the console.\n')
        if (request.method !== 'POST') return show(200, loginPage(''))
        const code = crypto.randomUUID()
        codes.set(`${code} ${query.get('code_challenge')}`, { ...person(), nonce: query.get('nonce') })
        back.search = new URLSearchParams({ code, state: query.get('state') ?? '' }).toString()
        return void response.writeHead(303, { location: back.href }).end()
      }
      case '/token': {
        if (form.get('grant_type') === 'authorization_code') {
          const challenge = createHash('sha256').update(form.get('code_verifier') ?? '')
          const code = `${form.get('code')} ${challenge.digest('base64url')}`
          const approved = codes.get(code)
          codes.delete(code)
          return approved === undefined ? send(400, { error: 'invalid_grant' }) : send(200, await tokens(approved))
        }
        const refresh = form.get('refresh_token') ?? ''
        const claims = refreshes.get(refresh) ?? devices.get(form.get('device_code') ?? '')?.claims
        refreshes.delete(refresh)
        if (claims !== undefined) devices.delete(form.get('device_code') ?? '')
        return claims === undefined
          ? send(400, { error: refresh === '' ? 'authorization_pending' : 'invalid_grant' })
          : send(200, await tokens(claims))
      }
      default:
        return send(404, {})
    }
  }

  return {
    url,
    clientId,
    sign,
    rotate: async () => {
      key = await newKey()
    },
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections()
      server.close()
      await once(server, 'close')
    },
  }
}
