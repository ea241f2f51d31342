/** What a client of an OpenID Connect issuer does, for the command line and for the console. */
import { isLoopback, messageOf } from '@meridian/topology'
import type { Configuration } from 'openid-client'

export interface LoginIssuer {
  readonly url: string
  readonly clientId: string
  /** Also requested as a scope, if the issuer has one of that name. */
  readonly groupsClaim?: string
}

/** What the browser keeps while it is at the issuer. */
export interface CodeFlow {
  readonly verifier: string
  readonly state: string
  readonly nonce: string
}

export interface CodeTokens {
  readonly idToken: string
  /** Undefined if the issuer has no UserInfo endpoint. */
  readonly accessToken: string | undefined
  readonly untilMs: number
}

const SCOPES = ['openid', 'email', 'profile', 'groups']

export async function discover(issuer: string, clientId: string): Promise<Configuration> {
  const { allowInsecureRequests, discovery, None } = await import('openid-client')
  const url = new URL(issuer)
  return discovery(url, clientId, undefined, None(), {
    execute: isLoopback(url.hostname) ? [allowInsecureRequests] : [],
  })
}

/** Those of the scopes for name and groups, and of `more`, that the issuer has. */
export function scopeOf(issuing: Configuration, { groupsClaim }: LoginIssuer, ...more: readonly string[]): string {
  const { scopes_supported: supported } = issuing.serverMetadata()
  return [...new Set([...SCOPES, ...more, groupsClaim || 'groups'])]
    .filter((each) => supported?.includes(each) ?? each === 'openid')
    .join(' ')
}

/** Begins the authorization code flow with PKCE. @returns where to send the browser, and what `endCodeFlow` needs */
export async function beginCodeFlow(issuer: LoginIssuer, callback: URL): Promise<{ address: URL; flow: CodeFlow }> {
  const oidc = await import('openid-client')
  const issuing = await discover(issuer.url, issuer.clientId)
  const flow = { verifier: oidc.randomPKCECodeVerifier(), state: oidc.randomState(), nonce: oidc.randomNonce() }
  const address = oidc.buildAuthorizationUrl(issuing, {
    redirect_uri: callback.href,
    scope: scopeOf(issuing, issuer),
    code_challenge: await oidc.calculatePKCECodeChallenge(flow.verifier),
    code_challenge_method: 'S256',
    state: flow.state,
    nonce: flow.nonce,
  })
  return { address, flow }
}

/** @param called the address to which the issuer sent the browser, with its query */
export async function endCodeFlow(issuer: LoginIssuer, called: URL, flow: CodeFlow): Promise<CodeTokens> {
  const { authorizationCodeGrant } = await import('openid-client')
  const issuing = await discover(issuer.url, issuer.clientId)
  const checks = { pkceCodeVerifier: flow.verifier, expectedState: flow.state, expectedNonce: flow.nonce }
  const answer = await authorizationCodeGrant(issuing, called, checks)
  const until = answer.claims()?.exp
  if (answer.id_token === undefined || until === undefined) throw new Error('it gave no ID token')
  const hasUserInfo = issuing.serverMetadata().userinfo_endpoint !== undefined
  return { idToken: answer.id_token, accessToken: hasUserInfo ? answer.access_token : undefined, untilMs: until * 1000 }
}

/** openid-client has the reason only in `cause`, or as the error code of OAuth. */
export function reasonOf(error: unknown): string {
  const { cause, error: code }: { cause?: unknown; error?: unknown } = Object(error)
  const why = cause instanceof Error ? cause.message : code
  return typeof why === 'string' ? `${messageOf(error)}: ${why}` : messageOf(error)
}
