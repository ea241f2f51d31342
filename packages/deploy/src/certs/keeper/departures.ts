/** Ends the enrollment of machines that have left. They would otherwise hold up a rotation of the root, and keep their names. */
import { join } from 'node:path'
import { isMeridianError } from '@meridian/topology'
import { z } from 'zod'
import type { Topology } from '../../topology.ts'
import { invalid } from '../credential-files.ts'
import { findMachine } from './entitlements.ts'
import { askMachine } from './others.ts'
import {
  certsOf,
  checkFirstMachine,
  isFirstMachine,
  lockRoster,
  memberNamed,
  readJson,
  readRoster,
  trustSchema,
  writeJson,
  writeRoster,
} from './roster.ts'
import { pruneTokens } from './tokens.ts'

/** The enrolled machines that the topology has had. One that it has never had is still joining. */
const LISTED_FILE = 'listed-machines.json'

/** The names of the enrolled machines. @throws MeridianError CONFIG_INVALID on any machine but the first */
export async function enrolledMachines(state: string): Promise<{ first: string; names: string[] }> {
  const roster = await checkFirstMachine(certsOf(state))
  if (roster === undefined) throw invalid('this machine is in no cluster: run the command on the first machine')
  return { first: roster.first, names: roster.machines.map(({ name }) => name) }
}

/** Takes machines off the first machine's list, and ends the tokens that they have used. Other tokens stay. */
export async function unenroll(state: string, names: readonly string[]): Promise<void> {
  const dir = certsOf(state)
  await using _ = await lockRoster(dir)
  const roster = await checkFirstMachine(dir)
  if (roster === undefined) return
  await pruneTokens(dir, Date.now(), names)
  const { gone = [], kept = [] } = Object.groupBy(roster.machines, ({ name }) =>
    names.includes(name) ? 'gone' : 'kept',
  )
  const removed = [...new Set([...(roster.removed ?? []), ...gone.map(({ name }) => name)])]
  await writeRoster(dir, { ...roster, machines: kept, removed })
}

/** On the first machine, unenrolls those that the topology had and no longer has. @returns their names */
export async function unenrollDeparted(state: string, topology: Topology): Promise<string[]> {
  const dir = certsOf(state)
  const roster = await readRoster(dir)
  if (roster === undefined || !(await isFirstMachine(dir, roster))) return []
  const before = (await readJson(join(dir, LISTED_FILE), z.array(z.string()))) ?? []
  const others = roster.machines.filter(({ name }) => name !== roster.first)
  const listed = others.filter(({ name }) => findMachine(topology, name) !== undefined)
  const departed = others.flatMap((each) =>
    !listed.includes(each) && before.includes(`${each.name} ${each.key}`) ? each.name : [],
  )
  if (departed.length > 0) await unenroll(state, departed)
  await writeJson(
    join(dir, LISTED_FILE),
    listed.map(({ name, key }) => `${name} ${key}`),
  )
  return departed
}

/** Whether the first machine still lists this one. @throws MeridianError UNAVAILABLE if it does not answer */
export async function isEnrolled(state: string, topology: Topology, signal?: AbortSignal): Promise<boolean> {
  const dir = certsOf(state)
  const roster = await readRoster(dir)
  const first = roster && memberNamed(roster, roster.first)
  if (first === undefined) return false
  try {
    await askMachine({ dir, topology, signal }, first, { wants: 'trust' }, trustSchema)
    return true
  } catch (error) {
    if (isMeridianError(error, 'FORBIDDEN')) return false
    throw error
  }
}
