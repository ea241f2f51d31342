// Reads and writes `machine.json` in Meridian's state folder. `meridian init` and `meridian join` record there which machine of
// the cluster this is, so that later commands need no `--region`.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { readFileUpToSync } from '@meridian/loop'
import type { MachineAddress } from '@meridian/operations/setup'
import { codeOf, MeridianError, messageOf, regionId } from '@meridian/topology'
import { Field } from '../../input/json-field.ts'
import { FOLLOWED, MACHINE_FILE, STATE } from '../../paths.ts'

/** This machine's copy of the file that lists the cluster's regions, machines and databases. */
export const TOPOLOGY_FILE = join(FOLLOWED, 'topology.yaml')

/** The certificate with which commands on this machine call the cluster. */
export const OPERATOR_TLS = join(STATE, 'tls', 'admin')

/** The content of `machine.json`: this machine's `region`, its name there (`host`, such as `h1`), and its network `address`. */
export interface ThisMachine extends MachineAddress {
  /** The SHA-256 of the last single-use token that `join` has redeemed here. By it, a repeated `join` skips that step. */
  readonly token?: string | undefined
  /** Set while it replaces a lost machine: it has that machine's name, but not yet its place in the cluster. */
  readonly replaces?: true | undefined
}

/** Undefined before `init` or `join`. @throws MeridianError CONFIG_INVALID */
export function readMachine(): ThisMachine | undefined {
  const invalid = (what: string): MeridianError =>
    new MeridianError('CONFIG_INVALID', `${MACHINE_FILE} cannot be used: ${what}`)
  let value: unknown
  try {
    value = JSON.parse(String(readFileUpToSync(MACHINE_FILE)))
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return undefined
    throw invalid(messageOf(error))
  }
  // `Field` reads typed values from the JSON, and throws `invalid` for one of another type.
  const at = new Field(invalid, 'the file', value)
  const optional = (key: string): string | undefined =>
    at.get(key).value === undefined ? undefined : at.get(key).text()
  return {
    region: at.get('region').parsed(regionId),
    host: optional('host'),
    address: at.get('address').text(),
    token: optional('token'),
    ...(at.get('replaces').value === true && { replaces: true }),
  }
}

/**
 * Returns the machine that a command's region (`id`) and host select. Both default to those in `machine.json`.
 *
 * @throws MeridianError INVALID_ARGUMENT
 */
export function namedMachine(
  id: string | undefined,
  host: string | undefined,
): { region: string; host: string | undefined } {
  const joined = readMachine()
  const region = id ?? joined?.region
  if (region === undefined)
    throw new MeridianError('INVALID_ARGUMENT', 'name the region, or first run "meridian init" or "meridian join"')
  return { region, host: host ?? (region === joined?.region ? joined.host : undefined) }
}

export async function writeMachine(machine: ThisMachine): Promise<void> {
  const { replaceFile } = await import('@meridian/deploy')
  await replaceFile(MACHINE_FILE, `${JSON.stringify(machine, null, 2)}\n`)
}

/** The user as whom Meridian's processes run: the owner of the state folder. With the Debian package, that is `meridian`. */
export function stateOwner(): { readonly uid: number; readonly gid: number } {
  const { uid = 0, gid = 0 } = statSync(STATE, { throwIfNoEntry: false }) ?? {}
  return { uid, gid }
}

/**
 * Under sudo, `work` runs as {@link stateOwner}, so the processes can read what it writes. This changes the effective user of
 * the whole process, so nothing else may run meanwhile.
 */
export async function asStateOwner<T>(work: () => Promise<T>): Promise<T> {
  const { uid, gid } = stateOwner()
  if (process.geteuid?.() !== 0 || uid === 0) return work()
  const group = process.getegid?.() ?? 0
  process.setegid?.(gid)
  process.seteuid?.(uid)
  try {
    return await work()
  } finally {
    process.seteuid?.(0)
    process.setegid?.(group)
  }
}
