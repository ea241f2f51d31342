import { loadTopology, regionOf } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { createToken, isKept } from '@meridian/deploy/certs'
import type { Grant } from '@meridian/deploy/certs'
import { regionId, shellWord } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { join } from 'node:path'
import { REGIONS, STATE } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { databasesIn } from './pool.ts'
import { misused } from './setup.ts'
import { asStateOwner, readMachine } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'

export interface TokenOptions {
  readonly witness?: boolean
  readonly hostOf?: RegionId
  readonly machine?: string
  readonly life: number
}

/** A token, and the command for the machine that joins. */
export interface Invitation {
  readonly kind: Grant['kind']
  readonly token: string
  readonly untilMs: number
  readonly command: string
}

export async function invite(
  topology: Topology,
  machine: ThisMachine | undefined,
  grant: Grant,
  lifeMs?: number,
): Promise<Invitation> {
  const order = { grant, ...(lifeMs !== undefined && { lifeMs }) }
  const { token, untilMs } = await asStateOwner(() => createToken(STATE, topology, machine, order))
  // The machines of a cluster with its own files only enroll.
  const command =
    machine === undefined && grant.kind === 'machine'
      ? `meridian certs enroll ${grant.region}${grant.host === undefined ? '' : ` --host ${grant.host}`} --token ${token}`
      : `meridian join --token ${token} ${optionsFor(topology, grant)}`
  return { kind: grant.kind, token, untilMs, command: printable(command) }
}

function optionsFor(topology: Topology, grant: Grant): string {
  if (grant.kind === 'witness') return '--region REGION --witness'
  if (grant.kind !== 'region') return `--region ${grant.region}`
  const [first] = databasesIn(topology)
  const url = first?.url.replace(/(?<=:\/\/)[^/]+/, 'ADMIN@HOST') ?? 'URL'
  return `--region REGION --database ${shellWord(url)}`
}

export async function runToken(context: CommandContext, options: TokenOptions): Promise<void> {
  const machine = readMachine()
  if (!isKept(STATE)) misused('this machine is in no cluster. Make tokens where "meridian init" has run')
  const topology = await loadTopology(join(REGIONS, 'topology.yaml'))
  const invitation = await invite(topology, machine, grantOf(topology, options), options.life)
  context.terminal.show(
    () => invitation,
    () => [invitation.command],
  )
  context.terminal.note(
    `Run this on the machine that joins. The token works once, until ${new Date(invitation.untilMs).toISOString()}.`,
  )
}

function grantOf(topology: Topology, { witness, hostOf, machine }: TokenOptions): Grant {
  if (hostOf !== undefined) {
    if (regionOf(topology, hostOf).hosts.length === 0) misused(`${hostOf} runs on one machine, and can get no host`)
    return { kind: 'host', region: hostOf, server: true }
  }
  if (machine === undefined) return { kind: witness === true ? 'witness' : 'region' }
  const [region = '', named] = machine.split(/\/(.*)/s)
  const names = regionOf(topology, region).hosts.map(({ name }) => name)
  const host = named ?? (names.length === 1 ? names[0] : undefined)
  if (host === undefined ? names.length > 0 : !names.includes(host))
    misused(`name one of these machines: ${names.map((name) => `${region}/${name}`).join(', ') || region}`)
  return { kind: 'machine', region: regionId(region), ...(host !== undefined && { host }) }
}
