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

/** What `init` or `join` has made of this machine. */
export interface ThisMachine extends MachineAddress {
  /** The SHA-256 of the last token with which it has run `join`. */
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

/** The machine that a command names. After `init` or `join` it need name none. @throws MeridianError INVALID_ARGUMENT */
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

/** Who runs the processes of this machine: the owner of its data. The Debian package gives that folder to `meridian`. */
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
