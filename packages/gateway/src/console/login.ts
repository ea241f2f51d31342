import { beginCodeFlow, endCodeFlow, reasonOf } from '@meridian/global/relying-party'
import type { CodeFlow, LoginIssuer } from '@meridian/global/relying-party'
import { ACCESS_TOKEN_HEADER } from '@meridian/rpc'
import { Hono } from 'hono'
import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { parse } from 'hono/utils/cookie'

const HOME = '/console/'
const FLOW = '__Host-meridian-flow'
const FLOW_S_MAX = 600
const NEXT_CHARS_MAX = 2000
/** Browsers keep about 4 KB in a cookie, and Node takes 16 KB of headers. */
const PARTS = ['__Host-meridian-0', '__Host-meridian-1', '__Host-meridian-2']
const PART_CHARS = 3800
/** Anybody may begin a login, and each makes this server call the issuer. */
const AT_ONCE_MAX = 16
const COOKIE = { path: '/', secure: true, httpOnly: true } as const

/** The headers that stand for the login in a `Cookie` header; none without a login. The caller checks the tokens. */
export function loginHeaders(cookie: string | undefined): Record<string, string> {
  if (cookie === undefined) return {}
  const cookies = parse(cookie)
  const tokens = /^([!-~]+)(?: ([!-~]+))?$/.exec(PARTS.map((name) => cookies[name] ?? '').join(''))
  if (tokens === null) return {}
  const [, idToken, accessToken] = tokens
  return {
    authorization: `Bearer ${idToken}`,
    ...(accessToken === undefined ? {} : { [ACCESS_TOKEN_HEADER]: accessToken }),
  }
}

/**
 * Login to the console by OpenID Connect, to be mounted at the root and before the files. The server keeps nothing: the
 * tokens are in cookies that scripts cannot read.
 *
 * @param issuerOf undefined if the cluster has none, or has no TLS
 */
export function consoleLogin(issuerOf: () => LoginIssuer | undefined): Hono {
  let atOnce = 0
  const asking = async (c: Context, ask: (issuer: LoginIssuer) => Promise<Response>): Promise<Response> => {
    const issuer = issuerOf()
    if (issuer === undefined) return say(c, 404, 'This cluster has no issuer. Open the console with: meridian console')
    if (atOnce >= AT_ONCE_MAX) return say(c, 429, 'Too many logins at once. Try again in a moment.')
    atOnce += 1
    try {
      return await ask(issuer)
    } catch (error) {
      const instead = 'Try again, or open the console with: meridian console'
      return say(c, 502, `${issuer.url} did not log you in: ${reasonOf(error)}\n${instead}`)
    } finally {
      atOnce -= 1
    }
  }
  return new Hono()
    .get('/console/session', (c) => {
      const isLoggedIn = 'authorization' in loginHeaders(c.req.header('cookie'))
      return c.json({ canLogIn: issuerOf() !== undefined, isLoggedIn }, 200, { 'cache-control': 'no-store' })
    })
    .get('/console/login', (c) => asking(c, (issuer) => begin(c, issuer)))
    .get('/console/callback', (c) => asking(c, (issuer) => end(c, issuer)))
    .post('/console/logout', (c) => {
      for (const name of PARTS) deleteCookie(c, name, COOKIE)
      return c.body(null, 204)
    })
}

async function begin(c: Context, issuer: LoginIssuer): Promise<Response> {
  const { address, flow } = await beginCodeFlow(issuer, new URL('/console/callback', c.req.url))
  const kept = new URLSearchParams({ ...flow, next: viewOf(c.req.query('next')) })
  // Lax, because the browser returns from another site.
  setCookie(c, FLOW, kept.toString(), { ...COOKIE, sameSite: 'Lax', maxAge: FLOW_S_MAX })
  return c.redirect(address.href)
}

async function end(c: Context, issuer: LoginIssuer): Promise<Response> {
  const { verifier = '', state = '', nonce = '', next } = Object.fromEntries(new URLSearchParams(getCookie(c, FLOW)))
  if (state === '' || state !== c.req.query('state'))
    return say(c, 400, `This browser began no such login in the last ten minutes. Begin again at ${HOME}`)
  deleteCookie(c, FLOW, COOKIE)
  const flow: CodeFlow = { verifier, state, nonce }
  const { idToken, accessToken, untilMs } = await endCodeFlow(issuer, new URL(c.req.url), flow)
  const tokens = accessToken === undefined ? idToken : `${idToken} ${accessToken}`
  const charsMax = PARTS.length * PART_CHARS
  if (tokens.length > charsMax)
    throw new Error(`its tokens have ${tokens.length} bytes, and a browser can keep ${charsMax}`)
  const maxAge = Math.min(Math.max(1, Math.floor((untilMs - Date.now()) / 1000)), 86_400)
  for (const [at, name] of PARTS.entries()) {
    const part = tokens.slice(at * PART_CHARS, (at + 1) * PART_CHARS)
    setCookie(c, name, part, { ...COOKIE, sameSite: 'Strict', maxAge: part === '' ? 0 : maxAge })
  }
  return c.redirect(viewOf(next))
}

/** A login leads only to a view of this console. */
function viewOf(next: string | undefined): string {
  const url = URL.parse(next ?? HOME, 'https://console.invalid')
  if (url?.host !== 'console.invalid' || !url.pathname.startsWith(HOME)) return HOME
  const view = url.pathname + url.search
  return view.length > NEXT_CHARS_MAX || /^\/console\/(login|callback)/.test(view) ? HOME : view
}

const say = (c: Context, status: 400 | 404 | 429 | 502, text: string): Response =>
  c.text(`${text}\n`, status, { 'x-content-type-options': 'nosniff', 'cache-control': 'no-store' })
