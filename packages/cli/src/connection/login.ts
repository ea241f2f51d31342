import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { discover, reasonOf, scopeOf } from '@meridian/global/relying-party'
import type { LoginIssuer } from '@meridian/global/relying-party'
import { FileTooLargeError, readFileUpTo } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import type { Configuration, TokenEndpointResponse, TokenEndpointResponseHelpers } from 'openid-client'
import { lockFile } from './file-lock.ts'

/** What a file keeps of a login. */
interface Kept {
  readonly issuer: string
  readonly clientId: string
  readonly token: string
  readonly untilMs: number
  /** Absent if the issuer gives none. The login then ends with the token. */
  readonly refreshToken?: string
  /** Absent if the issuer has no UserInfo endpoint. */
  readonly accessToken?: string
  /** Absent if the issuer does not say when the access token ends. */
  readonly accessUntilMs?: number
}

/** What a server gets of a login. */
export interface Tokens {
  readonly idToken: string
  readonly accessToken: string | undefined
}

/** What somebody needs to log in with a browser on any device. */
export interface DeviceCode {
  readonly address: string
  readonly code: string
}

/** A token that ends earlier is replaced before it is sent. */
const LEFT_MS_MIN = 30_000

/** The login of a person, in a file that only that person can read. */
export class Login {
  readonly #path: string
  #kept: Kept
  #renewal: Promise<void> | undefined

  private constructor(path: string, kept: Kept) {
    this.#path = path
    this.#kept = kept
  }

  /** Undefined when nobody has logged in. */
  static async read(path: string): Promise<Login | undefined> {
    const found = await readKept(path)
    return found && new Login(path, found)
  }

  /**
   * Logs in with the device flow of OAuth, which needs no browser on this machine.
   *
   * @param show tells the person what to do
   */
  static async begin(
    path: string,
    from: LoginIssuer,
    show: (code: DeviceCode) => void,
    signal: AbortSignal,
  ): Promise<Login> {
    const { url: issuer, clientId } = from
    const { initiateDeviceAuthorization, pollDeviceAuthorizationGrant } = await import('openid-client')
    try {
      const issuing = await discover(issuer, clientId)
      const scope = scopeOf(issuing, from, 'offline_access')
      const device = await initiateDeviceAuthorization(issuing, { scope })
      show({ address: device.verification_uri_complete ?? device.verification_uri, code: device.user_code })
      const answer = await pollDeviceAuthorizationGrant(issuing, device, undefined, { signal })
      const login = new Login(path, kept(issuer, issuing, answer))
      await login.#write()
      return login
    } catch (error) {
      signal.throwIfAborted()
      throw failed(issuer, error)
    }
  }

  static async end(path: string): Promise<void> {
    await rm(path, { force: true })
  }

  get untilMs(): number {
    return this.#kept.untilMs
  }

  /** Tokens that are valid now. @throws MeridianError FORBIDDEN when the login has ended */
  readonly tokens = async (): Promise<Tokens> => {
    if (leftMs(this.#kept) < LEFT_MS_MIN) {
      this.#renewal ??= this.#renew().finally(() => (this.#renewal = undefined))
      await this.#renewal
    }
    return { idToken: this.#kept.token, accessToken: this.#kept.accessToken }
  }

  async #renew(): Promise<void> {
    const ended = `your login at ${this.#kept.issuer} has ended: use meridian login, or meridian logout to go on with your certificate`
    if (this.#kept.refreshToken === undefined) {
      if (Date.now() < this.#kept.untilMs) return
      throw new MeridianError('FORBIDDEN', ended)
    }
    const { refreshTokenGrant } = await import('openid-client')
    try {
      // A refresh token counts once. If two commands send the same one, the issuer takes it for stolen and revokes the login.
      using _ = await lockFile(this.#path)
      const present = await readKept(this.#path)
      if (present?.issuer !== this.#kept.issuer || present.clientId !== this.#kept.clientId)
        throw new Error('you have logged out')
      this.#kept = present
      const { issuer, clientId, refreshToken } = present
      if (leftMs(present) >= LEFT_MS_MIN || refreshToken === undefined) return
      const issuing = await discover(issuer, clientId)
      this.#kept = { refreshToken, ...kept(issuer, issuing, await refreshTokenGrant(issuing, refreshToken)) }
      await this.#write()
    } catch (error) {
      // The access token may end long before the ID token, and most servers need only the ID token.
      if (this.#kept.untilMs - Date.now() >= LEFT_MS_MIN) return
      throw new MeridianError('FORBIDDEN', `${ended} (${reasonOf(error)})`, { cause: error })
    }
  }

  async #write(): Promise<void> {
    await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 })
    const next = `${this.#path}.${process.pid}`
    await writeFile(next, JSON.stringify(this.#kept), { mode: 0o600 })
    await rename(next, this.#path)
  }
}

function kept(
  issuer: string,
  issuing: Configuration,
  answer: TokenEndpointResponse & TokenEndpointResponseHelpers,
): Kept {
  const { id_token: token, refresh_token: refreshToken, access_token: accessToken, expires_in: accessS } = answer
  const until = answer.claims()?.exp
  if (token === undefined || until === undefined) throw new Error('it gave no ID token')
  const access = { accessToken, ...(accessS === undefined ? {} : { accessUntilMs: Date.now() + accessS * 1000 }) }
  return {
    issuer,
    clientId: issuing.clientMetadata().client_id,
    token,
    untilMs: until * 1000,
    ...(refreshToken === undefined ? {} : { refreshToken }),
    ...(issuing.serverMetadata().userinfo_endpoint === undefined ? {} : access),
  }
}

const leftMs = ({ untilMs, accessUntilMs = Infinity }: Kept): number => Math.min(untilMs, accessUntilMs) - Date.now()

async function readKept(path: string): Promise<Kept | undefined> {
  const refusal = (why: string, cause?: unknown): MeridianError =>
    new MeridianError('CONFIG_INVALID', `${path}: ${why}; log in again with: meridian login`, { cause })
  const bytes = await readFileUpTo(path).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') return undefined
    throw refusal(error instanceof FileTooLargeError ? error.reason : messageOf(error), error)
  })
  if (bytes === undefined) return undefined
  let found: Kept
  try {
    found = Object(JSON.parse(bytes.toString()))
  } catch {
    // The message of the parser would show a part of a token.
    throw refusal('it is not valid JSON')
  }
  const { issuer, clientId, token, untilMs, refreshToken = '', accessToken = '' } = found
  const texts: unknown[] = [issuer, clientId, token, refreshToken, accessToken]
  if (texts.every((text) => typeof text === 'string') && Number.isFinite(untilMs)) return found
  throw refusal('it holds no login')
}

const failed = (issuer: string, error: unknown): MeridianError =>
  new MeridianError('UNAVAILABLE', `${issuer} did not log you in: ${reasonOf(error)}`, { cause: error })
