/** What a machine does with a token. */
import type { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock } from '@meridian/loop'
import { codeOf, isMeridianError, MeridianError } from '@meridian/topology'
import type { z } from 'zod'
import { regionFolderName } from '../../region-folder.ts'
import { readIfThere } from '../../rendered-folder.ts'
import { ROOTS } from '../authorities.ts'
import { timeText } from '../certificate-facts.ts'
import { invalid } from '../credential-files.ts'
import { machineCredential, newKey } from '../issuer.ts'
import { authoritiesOfRegion, COMMANDS } from './entitlements.ts'
import { ask } from './exchange.ts'
import { lookSchema, welcomeSchema } from './join-port.ts'
import type { Claim } from './join-port.ts'
import { storeSecrets } from './pool-secrets.ts'
import { commandsFolder } from './renewal.ts'
import { certsOf, keyHash, machineKey, readMachineKey, rootsIn, storeTrust } from './roster.ts'
import type { MachineId } from './roster.ts'
import { inTurn, Requests, storeAuthorities, storeCertificate } from './signing.ts'
import { JOIN_PORT_NAME, NEW_TOKEN, parseToken } from './tokens.ts'
import type { Grant, Token } from './tokens.ts'

/** The port opens a moment after the token was made. */
const [TRIES, TRY_EVERY_MS] = [16, 250]

/**
 * The text of the topology, and what the token is for. The token is not used up.
 *
 * @param state with it, the machine that has used the token can look again. Nothing is written
 * @throws MeridianError INVALID_ARGUMENT, FORBIDDEN or UNAVAILABLE, with what is wrong with the token
 */
export async function lookAtCluster(
  token: string,
  signal?: AbortSignal,
  state?: string,
): Promise<{ topology: string; grant: Grant }> {
  const key = state === undefined ? undefined : await readMachineKey(certsOf(state))
  const { topology, grant } = await present(parseToken(token), key ?? newKey(), undefined, lookSchema, signal)
  return { topology, grant }
}

/**
 * Uses a token up, and enrolls this machine. Stores the roots, the CAs of a machine with a server, and the secrets of the pools. A
 * new machine also gets an operator's certificate for an hour. This machine can repeat it until the token expires.
 *
 * @param secrets the folder for those. Without it, the machine has its own
 * @throws MeridianError as `lookAtCluster`; CONFIG_INVALID if the machine belongs to another cluster
 */
export async function redeemToken(
  state: string,
  text: string,
  { region, host, witness, secrets }: MachineId & { readonly witness: boolean; readonly secrets?: string },
  signal?: AbortSignal,
): Promise<{ topology: string }> {
  const [token, dir] = [parseToken(text), certsOf(state)]
  regionFolderName(region, host)
  // The token is bound to this key, so it is stored first.
  const key = await machineKey(dir)
  const look = await present(token, key, undefined, lookSchema, signal)
  const root = await readIfThere(join(dir, `${ROOTS.current}.crt`))
  const mayBeReplaced = look.grant.kind === 'machine' && !existsSync(join(dir, `${ROOTS.current}.key`))
  if (root !== undefined && !rootsIn(look.roots).includes(root) && !mayBeReplaced) {
    throw invalid(`${dir} has the root of another cluster: move that folder away, then repeat`)
  }

  const [authorities, operator] = [await Requests.for(authoritiesOfRegion(region)), await Requests.for([COMMANDS])]
  const claim = { region, host, witness, authorities: authorities.pems, operator: operator.pems[0]?.pem ?? '' }
  const welcome = await present(token, key, claim, welcomeSchema, signal)
  const roots = rootsIn(welcome.roots).join('')
  const commands = operator.answered(welcome.certificates, roots).get(COMMANDS)
  await storeAuthorities(dir, authorities.answered(welcome.authorities, roots))
  if (secrets !== undefined) await storeSecrets(secrets, welcome.secrets)
  await inTurn(dir, () => storeTrust(dir, welcome))
  if (commands !== undefined) await storeCertificate(dir, commandsFolder(state), commands)
  return { topology: welcome.topology }
}

async function present<S extends z.ZodType>(
  { address, pin, secret, untilMs }: Token,
  key: string,
  claim: Claim | undefined,
  schema: S,
  signal: AbortSignal | undefined,
): Promise<z.output<S>> {
  const check = (own: X509Certificate, root: X509Certificate | undefined): void => {
    const isPinned = root !== undefined && keyHash(root.publicKey) === pin && own.verify(root.publicKey)
    if (isPinned && own.subjectAltName === `DNS:${JOIN_PORT_NAME}`) return
    const text = `${address} does not have the root that the token names, so the token was not sent: ${NEW_TOKEN}`
    throw new MeridianError('FORBIDDEN', text)
  }
  const callee = { address, credential: await machineCredential(key, 'joiner'), check, signal }
  for (let tries = 1; ; tries += 1) {
    try {
      return await ask(callee, { secret, claim }, schema)
    } catch (cause) {
      if (!isMeridianError(cause)) throw cause
      // The first machine decides by its own clock, but forgets a token that has expired.
      if (Date.now() >= untilMs) {
        throw new MeridianError('FORBIDDEN', `the token expired at ${timeText(untilMs)}: ${NEW_TOKEN}`, { cause })
      }
      if (cause.code !== 'UNAVAILABLE') throw cause
      if (codeOf(cause.cause) !== 'ECONNREFUSED' || tries === TRIES) {
        const advice = `Check that the first machine runs, and the firewall. If the token was revoked, ${NEW_TOKEN}`
        throw new MeridianError('UNAVAILABLE', `${cause.message}. ${advice}`, { cause })
      }
      await systemClock.sleep(TRY_EVERY_MS, signal)
    }
  }
}
