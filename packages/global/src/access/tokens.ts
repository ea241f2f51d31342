import { errors, jwtVerify } from 'jose'
import type { JWTPayload, JWTVerifyGetKey } from 'jose'
import { systemClock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import type { Issuer } from './access-record.ts'
import type { Claims } from './issuer-calls.ts'
import { signingKeys } from './signing-keys.ts'
import { userInfoOf } from './user-info.ts'

/** Never `none`, and never one with a shared secret: the public key would be that secret. */
const ALGORITHMS = ['RS256', 'PS256', 'ES256', 'EdDSA', 'Ed25519']
/** The clock of the issuer may be ahead. */
const LEEWAY_S = 60
const GROUPS_MAX = 500
const GROUPS_CLAIM = 'groups'
const VERIFIED_CLAIM = 'email_verified'

/** Somebody who has logged in. */
export interface Person {
  readonly name: string
  readonly groups: readonly string[]
}

/** What a process has learned from an issuer. */
interface Learned {
  readonly url: string
  readonly stored: string
  readonly keys: JWTVerifyGetKey
  readonly userInfo: ReturnType<typeof userInfoOf>
}

/** A cluster has one issuer. Its record is read again often, so it is compared by value. */
let learned: Learned | undefined

function learnedOf({ url, keys: stored }: Issuer): Learned {
  if (learned?.url === url && learned.stored === stored) return learned
  const nowMs = (): number => systemClock.nowMs()
  const userInfo = learned?.url === url ? learned.userInfo : userInfoOf(url, nowMs)
  learned = { url, stored, keys: signingKeys(url, stored, nowMs), userInfo }
  return learned
}

/**
 * Name and groups come from the ID token. What it lacks comes from the UserInfo endpoint of the issuer, never from the client.
 *
 * @param accessToken for the UserInfo endpoint
 * @throws MeridianError FORBIDDEN when the token is not valid, or not for this cluster; UNAVAILABLE when its key is unknown and
 *   the issuer does not answer
 */
export async function personOf(issuer: Issuer, token: string, accessToken?: string): Promise<Person> {
  const { nameClaim } = issuer
  const groupsClaim = issuer.groupsClaim || GROUPS_CLAIM
  const { keys, userInfo } = learnedOf(issuer)
  const signed = await verified(issuer, token, keys)
  // Some issuers put an address into the token, and say only in UserInfo that it is verified.
  const needsFlag = nameClaim === 'email' && issuer.trustsAddresses !== true
  const has = (claim: string): boolean =>
    claimOf(signed, claim) !== undefined && !(needsFlag && claim === nameClaim && signed[VERIFIED_CLAIM] === undefined)
  const info =
    (has(nameClaim) && has(groupsClaim)) || accessToken === undefined || signed.sub === undefined
      ? {}
      : await userInfo(token, signed.sub, accessToken)
  if (typeof info === 'string' && claimOf(signed, nameClaim) === undefined)
    throw refused(`its ID token has no ${nameClaim}, and UserInfo of ${issuer.url} failed: ${info}`)
  // Without UserInfo, somebody whose token has a name keeps the roles of that name.
  const sourceOf = (claim: string): Claims =>
    has(claim) || typeof info === 'string' || claimOf(info, claim) === undefined ? signed : info
  const groups = [claimOf(sourceOf(groupsClaim), groupsClaim)].flat().filter((group) => typeof group === 'string')
  return { name: nameIn(sourceOf(nameClaim), issuer), groups: groups.slice(0, GROUPS_MAX) }
}

async function verified({ url, clientId }: Issuer, token: string, keys: JWTVerifyGetKey): Promise<JWTPayload> {
  try {
    const { payload } = await jwtVerify(token, keys, {
      issuer: url,
      audience: clientId,
      algorithms: ALGORITHMS,
      clockTolerance: LEEWAY_S,
      requiredClaims: ['exp'],
    })
    return payload
  } catch (error) {
    if (error instanceof errors.JWTExpired) throw refused('it has expired')
    if (error instanceof errors.JOSEError) throw refused(error.message)
    throw error
  }
}

function nameIn(claims: Claims, { nameClaim, trustsAddresses }: Issuer): string {
  const name = claimOf(claims, nameClaim)
  if (typeof name !== 'string' || name === '') throw refused(`it does not name a person: there is no ${nameClaim}`)
  // Some issuers let people enter any address. Some send this flag as a string.
  const flag = claims[VERIFIED_CLAIM]
  if (nameClaim !== 'email' || String(flag) === 'true' || (flag === undefined && trustsAddresses === true)) return name
  if (flag !== undefined) throw refused(`${name} is not verified`)
  throw refused(
    `the issuer does not say that ${name} is verified. Let it send ${VERIFIED_CLAIM}, or ask a security officer to ` +
      'repeat `meridian access issuer` with --name-claim or --trust-addresses',
  )
}

/** The claim of this name, else the one at this path: `realm_access.roles`. Names that are URLs have dots too. */
function claimOf(claims: Claims, name: string): unknown {
  const member = (of: unknown, key: string): unknown =>
    typeof of === 'object' && of !== null && Object.hasOwn(of, key) ? Reflect.get(of, key) : undefined
  return member(claims, name) ?? name.split('.').reduce(member, claims) ?? undefined
}

const refused = (why: string): MeridianError =>
  new MeridianError('FORBIDDEN', `your login does not count: ${why}; log in again with: meridian login`, {
    details: { identity: 'unknown' },
  })
