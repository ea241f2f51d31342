/**
 * What a machine knows of the others: their keys, and the roots. The first machine, which has the root's key, decides both, and the
 * others copy them from it alone. The key of a machine never expires, so a machine that was off for long can still renew.
 */
import { createHash, createPublicKey } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { systemClock } from '@meridian/loop'
import { isMeridianError } from '@meridian/topology'
import { z } from 'zod'
import { readIfThere } from '../../rendered-folder.ts'
import { readConfig } from '../../topology-file.ts'
import { lockWorld } from '../../world-lock.ts'
import { PRIVATE_FILE, replaceFile } from '../../write-file.ts'
import { ROOTS } from '../authorities.ts'
import { invalid, writeTogether } from '../credential-files.ts'
import { readCrossSigned, storeCrossSigned } from '../cross-signed.ts'
import { newKey } from '../issuer.ts'

const [ROSTER_FILE, KEY_FILE] = ['machines.json', 'machine.key']
const [LOCK_TRIES, LOCK_EVERY_MS] = [300, 50]

export interface MachineId {
  readonly region: string
  /** Undefined in a region without `hosts`. */
  readonly host?: string | undefined
}

/** `us-east` or `us-east/h1`, as `Machine.folder`. */
export const nameOf = ({ region, host }: MachineId): string => (host === undefined ? region : `${region}/${host}`)

const memberSchema = z.object({
  name: z.string(),
  /** See `keyHash`. Empty while it has to enroll again. */
  key: z.string(),
  /** What its token allowed. The topology cannot add to it, because every voter can change that. Only a `server` gets CAs. */
  kind: z.enum(['server', 'host', 'witness']),
})
/** Revoked machines that still have access. See `revocation.ts`. */
const revocationSchema = z.object({
  machines: z.array(z.string()),
  /** The `sha256` of each root under which they may have certificates. */
  roots: z.array(z.string()),
  /** The machine that may restart its etcd members. */
  turn: z.string().optional(),
})
const rosterSchema = z.object({
  first: z.string(),
  machines: z.array(memberSchema),
  /** Machines that have left without a revocation, and so may still have valid certificates. */
  removed: z.array(z.string()).optional(),
  revocation: revocationSchema.optional(),
})
const rootsSchema = z.object({
  previous: z.string().optional(),
  current: z.string(),
  next: z.string().optional(),
  /** See `cross-signed.ts`. */
  crossSigned: z.string().optional(),
})
export const trustSchema = z.object({ roster: rosterSchema, roots: rootsSchema })

export type Member = z.output<typeof memberSchema>
export type Revocation = z.output<typeof revocationSchema>
export type Roster = z.output<typeof rosterSchema>
export type Roots = z.output<typeof rootsSchema>
export type Trust = z.output<typeof trustSchema>

/** The folder of the CAs in the state folder of a machine. */
export const certsOf = (state: string): string => join(state, 'certs')

/** Whether this machine has enrolled, so that its certificates renew by themselves. */
export const isKept = (state: string): boolean => existsSync(join(certsOf(state), ROSTER_FILE))

export const sha256 = (bytes: string | Buffer): string => createHash('sha256').update(bytes).digest('hex')

/** Of the public key, in hex. @param key a public key, or a private key or a certificate in PEM format */
export const keyHash = (key: KeyObject | string): string =>
  sha256((typeof key === 'string' ? createPublicKey(key) : key).export({ type: 'spki', format: 'der' }))

export const readMachineKey = (dir: string): Promise<string | undefined> => readIfThere(join(dir, KEY_FILE))

/** Creates it if there is none. */
export async function machineKey(dir: string): Promise<string> {
  const found = await readMachineKey(dir)
  if (found !== undefined) return found
  const key = newKey()
  await replaceFile(join(dir, KEY_FILE), key, PRIVATE_FILE)
  return key
}

/** Undefined if there is no such file. @throws MeridianError CONFIG_INVALID */
export async function readJson<S extends z.ZodType>(path: string, schema: S): Promise<z.output<S> | undefined> {
  const text = await readIfThere(path)
  try {
    return text === undefined ? undefined : schema.parse(JSON.parse(text))
  } catch {
    throw invalid(`${path} is damaged: restore it, or delete it and enroll again (docs/operating/certificates.md)`)
  }
}

export const writeJson = (path: string, value: unknown): Promise<void> =>
  writeIfOther(path, `${JSON.stringify(value, undefined, 2)}\n`)

async function writeIfOther(path: string, text: string): Promise<void> {
  if ((await readIfThere(path)) !== text) await writeTogether([[path, text]], { flush: true })
}

export const readRoster = (dir: string): Promise<Roster | undefined> => readJson(join(dir, ROSTER_FILE), rosterSchema)
export const writeRoster = (dir: string, roster: Roster): Promise<void> => writeJson(join(dir, ROSTER_FILE), roster)

/**
 * On the first machine, hold it from reading the roster or a token until writing it. Otherwise a join could undo a revocation.
 *
 * @throws MeridianError WORLD_IN_USE if another process keeps it
 */
export async function lockRoster(dir: string): Promise<AsyncDisposable> {
  for (let tries = 1; ; tries += 1) {
    try {
      return await lockWorld(dir)
    } catch (error) {
      if (!isMeridianError(error, 'WORLD_IN_USE') || tries === LOCK_TRIES) throw error
    }
    await systemClock.sleep(LOCK_EVERY_MS)
  }
}

export const memberNamed = ({ machines }: Roster, name: string): Member | undefined =>
  machines.find((each) => each.name === name)

/** Replaces those that have its name or its key. */
export const withMember = (roster: Roster, member: Member): Roster => ({
  ...roster,
  machines: [...roster.machines.filter(({ name, key }) => name !== member.name && key !== member.key), member],
})

export async function isFirstMachine(dir: string, roster: Roster): Promise<boolean> {
  const key = await readMachineKey(dir)
  return key !== undefined && memberNamed(roster, roster.first)?.key === keyHash(key)
}

/** @returns undefined if no keeper uses the folder. @throws MeridianError CONFIG_INVALID on any machine but the first */
export async function checkFirstMachine(dir: string): Promise<Roster | undefined> {
  const roster = await readRoster(dir)
  if (roster === undefined || (await isFirstMachine(dir, roster))) return roster
  throw invalid(`only the first machine of the cluster can do this: run the command on ${roster.first}`)
}

const rootFile = (dir: string, which: keyof typeof ROOTS): string => join(dir, `${ROOTS[which]}.crt`)

/** Reads in the direction against a rotation's steps, so that no root is missed while one runs. */
export async function readRoots(dir: string): Promise<Roots> {
  const next = await readIfThere(rootFile(dir, 'next'))
  const current = await readConfig(rootFile(dir, 'current'))
  const previous = await readIfThere(rootFile(dir, 'previous'))
  return { previous, current, next, crossSigned: await readCrossSigned(dir) }
}

export const rootsIn = ({ previous, current, next }: Roots): string[] => [previous ?? [], current, next ?? []].flat()

/** Stores what the first machine has told. The roster comes last: it makes the machine count as enrolled. */
export async function storeTrust(dir: string, { roster, roots }: Trust): Promise<void> {
  await storeCrossSigned(dir, roots.crossSigned)
  for (const which of ['previous', 'current', 'next'] as const) {
    const text = roots[which]
    await (text === undefined ? rm(rootFile(dir, which), { force: true }) : writeIfOther(rootFile(dir, which), text))
  }
  await writeRoster(dir, roster)
}
