import { randomBytes } from 'node:crypto'
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { unclaimedRanges, value, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { AccessServiceDefinition } from '@meridian/protocol'
import { EMPTY_KEY, isMeridianError, MeridianError, messageOf, operationId } from '@meridian/topology'
import type { Key, KeyspaceName, NodeRecord, PoolName, RegionId } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'
import { nodesIn } from '../node/view.ts'
import { callOptions } from '../../change/range-results.ts'

export interface NewKeyspace {
  readonly keyspace: KeyspaceName
  readonly pool: PoolName
  readonly owner: RegionId
  /** The adopted database, which is that of the owner. */
  readonly database: DatabaseAddress
  readonly standbys: readonly RegionId[]
  /** The ids of the proxies that need the role `router`. */
  readonly proxies: readonly string[]
  /** Keys at which its second and later ranges start. */
  readonly bounds?: readonly Key[]
}

const STEP_MS_MAX = 120_000
const POLL_EVERY_MS = 100
const FINAL = ['INTERRUPTED', 'FORBIDDEN', 'KEYSPACE_EXISTS', 'CONFIG_INVALID']

/** Creates and opens the keyspace of an adopted database, as far as that is undone. Resolves when its agent has claimed all keys. */
export async function openKeyspace(
  context: CommandContext,
  { calls, control }: Pick<MeridianClient, 'calls' | 'control'>,
  { keyspace, pool, owner, database, standbys, proxies, bounds = [] }: NewKeyspace,
): Promise<void> {
  const call = callOptions(context)
  const run = randomBytes(4).toString('hex')
  const operation = (verb: string) => operationId(`${verb}-${keyspace}-${run}`)
  await until(context, `the keyspace ${keyspace} is not created`, async () => {
    const present = (await control.list(undefined, false, call)).ranges.find((range) => range.keyspace === keyspace)
    if (present !== undefined && (present.owner !== owner || present.pool !== pool))
      throw new MeridianError(
        'KEYSPACE_EXISTS',
        `the keyspace ${keyspace} exists, but not in the node pool ${pool} with the owner ${owner}, which has the rows. See: meridian range list`,
      )
    if (present !== undefined) return true
    for (const proxy of proxies) await grantRole(context, { calls }, proxy, 'router')
    await control.createKeyspace(operation('create'), keyspace, owner, standbys, { ...call, pool })
    return true
  })
  await until(context, `the keyspace ${keyspace} is not open`, async () => {
    if ((await control.lookup(keyspace, EMPTY_KEY, false, call)).status !== 'vacant') return true
    if (bounds.length > 0) await control.split(operation('split'), keyspace, bounds, [], call)
    const openings = [EMPTY_KEY, ...bounds].map((start) => ({ start, shardBounds: [] }))
    await control.open(operation('open'), keyspace, openings, call)
    return true
  })
  await until(
    context,
    `the agent of ${owner} has not opened ${keyspace}`,
    async () => !(await awaitsKeyspace(database)),
  )
}

/** Gives a role to the holder of a client's certificate, or says who must do that. */
export async function grantRole(
  context: CommandContext,
  { calls }: Pick<MeridianClient, 'calls'>,
  client: string,
  role: string,
): Promise<void> {
  await calls
    .of(AccessServiceDefinition, callOptions(context))
    .grantRoles({ subject: `client:${client}`, roles: [role] })
    .catch((error: unknown) => {
      if (!isMeridianError(error, 'FORBIDDEN')) throw error
      context.terminal.note(
        `you may not grant roles. Ask someone with the role security-officer to run: meridian access grant client:${client} ${role}`,
      )
    })
}

/** The agent that serves a database now. It leaves its name there. */
export async function agentOf(
  { router }: Pick<MeridianClient, 'router'>,
  address: DatabaseAddress,
): Promise<NodeRecord | undefined> {
  const name = await withDatabase(address, (db) => value<string>(db, 'select node from meridian.agent'))
  const nodes = [...router.map.global.regions.keys()].flatMap((region) => nodesIn(router, region) ?? [])
  return nodes.find(({ nodeId, status }) => nodeId === name && status === 'up')
}

/** Whether the database is adopted, and no range has claimed its keys yet. */
export const awaitsKeyspace = (database: DatabaseAddress): Promise<boolean> =>
  withDatabase(database, async (db) => (await unclaimedRanges(db)).length > 0)

/** Repeats a step until it is true: agents and servers that have just started refuse at first. */
export async function until(
  { clock, signal }: CommandContext,
  lack: string,
  step: () => Promise<boolean>,
): Promise<void> {
  let why = ''
  const attempt = (): Promise<boolean> =>
    step().catch((error: unknown) => {
      if (isMeridianError(error) && FINAL.includes(error.code)) throw error
      why = `: ${messageOf(error)}`
      return false
    })
  if (await pollUntil(attempt, Boolean, { clock, signal, everyMs: POLL_EVERY_MS, limitMs: STEP_MS_MAX })) return
  throw new MeridianError('UNAVAILABLE', `${lack} after ${STEP_MS_MAX / 1000} s${why}`)
}
