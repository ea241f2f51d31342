/** What the first machine answers to the holder of a token. */
import { MeridianError } from '@meridian/topology'
import { z } from 'zod'
import { regionFolderName } from '../../region-folder.ts'
import { secretsOf } from '../../secrets-folder.ts'
import type { Topology } from '../../topology.ts'
import { readConfig } from '../../topology-file.ts'
import { authorityFor } from '../authorities.ts'
import { timeText } from '../certificate-facts.ts'
import { requestedKey, signCertificate } from '../issuer.ts'
import { wantedCertificates } from '../wanted.ts'
import { authoritiesOfRegion, COMMANDS, findMachine, kindOf, lifeFrom, operatorOf, placeOf } from './entitlements.ts'
import { readSecrets, secretsSchema } from './pool-secrets.ts'
import {
  certsOf,
  checkFirstMachine,
  lockRoster,
  nameOf,
  readRoots,
  trustSchema,
  withMember,
  writeRoster,
} from './roster.ts'
import type { Member, Roster } from './roster.ts'
import { inTurn, pemsSchema, signAuthorities } from './signing.ts'
import type { Pems } from './signing.ts'
import { grantSchema, NEW_TOKEN, readToken, TOKEN_LIFE_MS, writeToken } from './tokens.ts'
import type { Grant } from './tokens.ts'

const claimSchema = z.object({
  region: z.string().max(100),
  host: z.string().max(100).optional(),
  witness: z.boolean(),
  authorities: pemsSchema,
  operator: z.string(),
})
export type Claim = z.output<typeof claimSchema>

/** Without a claim, the caller only looks. */
const requestSchema = z.object({ secret: z.string(), claim: claimSchema.optional() })

export const lookSchema = z.object({ topology: z.string(), grant: grantSchema, roots: trustSchema.shape.roots })
export const welcomeSchema = lookSchema.extend({
  roster: trustSchema.shape.roster,
  authorities: pemsSchema,
  certificates: pemsSchema,
  secrets: secretsSchema,
})

export interface Welcoming {
  readonly state: string
  readonly topology: () => Promise<Topology>
  readonly topologyFile: string
  readonly tell: (text: string) => void
}

const forbidden = (text: string): MeridianError => new MeridianError('FORBIDDEN', text)

/** @param key hash of the caller's key */
export function answerJoiner(options: Welcoming, key: string, request: unknown): Promise<object> {
  const { secret, claim } = requestSchema.parse(request)
  const dir = certsOf(options.state)
  // Two callers with one token must not both find it unused.
  return inTurn(`tokens of ${dir}`, async () => {
    // A caller without a token must not keep a revocation waiting.
    await using _ = claim && (await readToken(dir, secret)) && (await lockRoster(dir))
    const [record, roster] = [await readToken(dir, secret), await checkFirstMachine(dir)]
    if (record === undefined || roster === undefined) {
      throw forbidden(`the cluster does not know this token, which is wrong or was revoked: ${NEW_TOKEN}`)
    }
    const { grant, untilMs, usedBy } = record
    if (Date.now() >= untilMs) throw forbidden(`the token expired at ${timeText(untilMs)}: ${NEW_TOKEN}`)
    if (usedBy !== undefined && (usedBy.key !== key || (claim !== undefined && usedBy.name !== nameOf(claim)))) {
      throw forbidden(`the token was used by ${usedBy.name}, and works only once: ${NEW_TOKEN}`)
    }
    const look = { topology: await readConfig(options.topologyFile), grant, roots: await readRoots(dir) }
    if (claim === undefined) return look

    const topology = await options.topology()
    const name = regionFolderName(claim.region, claim.host)
    const member = { name, key, kind: admittedKind(topology, roster, grant, claim, key) }
    const gifts = await giftsFor(options.state, topology, { roster, grant, claim, member })
    const grown = withMember(roster, member)
    await writeToken(dir, secret, { ...record, usedBy: { name, key } })
    await writeRoster(dir, grown)
    options.tell(`${name} has used a token`)
    return { ...look, ...gifts, roster: grown }
  })
}

/** @throws MeridianError FORBIDDEN unless the token allows the claim */
function admittedKind(topology: Topology, roster: Roster, grant: Grant, claim: Claim, key: string): Member['kind'] {
  const name = nameOf(claim)
  const own = roster.machines.find((each) => each.key === key)
  if (own !== undefined && own.name !== name && findMachine(topology, own.name) !== undefined) {
    throw forbidden(`this machine has joined as ${own.name}, and cannot also be ${name}`)
  }
  if (grant.kind === 'machine') {
    if (name !== nameOf(grant)) throw forbidden(`the token is for ${nameOf(grant)}, not for ${name}: ${NEW_TOKEN}`)
    return kindOf(placeOf(topology, name))
  }
  if (grant.kind === 'witness' && !claim.witness) throw forbidden(`the token is only for a witness: ${NEW_TOKEN}`)
  if (claim.witness && claim.host !== undefined) throw forbidden('a witness has no hosts: leave out the host')
  // It repeats, or fetches the secrets of another pool. It stays what it is.
  if (own?.name === name && (own.kind === 'witness') === claim.witness) return own.kind

  if (grant.kind === 'host' && (claim.region !== grant.region || claim.host === undefined || claim.witness)) {
    throw forbidden(`the token is only for a new host of ${grant.region}: ${NEW_TOKEN}`)
  }
  const isNewHost = grant.kind === 'host'
  if (isNewHost ? findMachine(topology, name) !== undefined : topology.regions.some(({ id }) => id === claim.region)) {
    const [what, flag] = isNewHost ? [name, `--machine ${name}`] : [claim.region, `--host-of ${claim.region}`]
    throw forbidden(
      `${what} exists, and the token is for a new one: choose another name, or use \`meridian token ${flag}\``,
    )
  }
  const rivals = roster.machines.filter((each) => each !== own)
  const rival = rivals.find((each) => (isNewHost ? each.name === name : each.name.split('/')[0] === claim.region))
  if (rival !== undefined) {
    const advice = `choose another name, or run \`meridian certs revoke ${rival.name}\` on the first machine`
    throw forbidden(`another machine has enrolled as ${rival.name}: ${advice}`)
  }
  if (claim.witness) return 'witness'
  return grant.kind === 'host' && !grant.server ? 'host' : 'server'
}

interface Admitted {
  readonly roster: Roster
  readonly grant: Grant
  readonly claim: Claim
  readonly member: Member
}

async function giftsFor(state: string, topology: Topology, admitted: Admitted) {
  const { roster, grant, claim, member } = admitted
  const dir = certsOf(state)
  if (grant.kind === 'machine') {
    // The topology has it, so it gets its certificates as at every renewal.
    const hasWork = wantedCertificates(topology).some(({ machine, work }) => machine === member.name && work)
    return {
      authorities: [],
      // A witness that has lost its disk replaces its voter.
      certificates: member.kind === 'witness' ? await operatorFor(dir, topology, roster, claim) : [],
      secrets: hasWork || member.kind === 'server' ? await readSecrets(secretsOf(topology)) : [],
    }
  }
  const allowed = member.kind === 'server' ? authoritiesOfRegion(claim.region) : []
  const asked = allowed.flatMap((name) => claim.authorities.find((each) => each.name === name) ?? [])
  return {
    authorities: await signAuthorities(dir, topology.name, asked),
    // A joiner adds itself to the topology and to the voters.
    certificates: await operatorFor(dir, topology, roster, claim),
    secrets: member.kind === 'witness' ? [] : await readSecrets(secretsOf(topology)),
  }
}

async function operatorFor(dir: string, topology: Topology, roster: Roster, claim: Claim): Promise<Pems> {
  const subject = operatorOf(topology.name, placeOf(topology, roster.first).region.id)
  const life = lifeFrom(Date.now(), TOKEN_LIFE_MS)
  const [authority, key] = [await authorityFor(dir, subject, life.nowMs), await requestedKey(claim.operator)]
  return [{ name: COMMANDS, pem: await signCertificate(authority, key, topology.name, subject, life) }]
}
