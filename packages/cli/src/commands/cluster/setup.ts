import { join } from 'node:path'
import {
  dialHost,
  hostPort,
  lockWorld,
  proxyName,
  regionOf,
  regionPorts,
  splitHostPort,
  tcpOpen,
} from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import type { MeridianClient } from '@meridian/client'
import type { Adoption } from '@meridian/postgres/adopt'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { PoolName } from '@meridian/topology'
import { STATE } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import type { Outcome } from '../postgres/adopt-steps.ts'
import { explained } from '../postgres/databases.ts'
import { grantRole, until } from '../postgres/open-keyspace.ts'
import { listenAddress } from './own-address.ts'
import { asStateOwner } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'

/** What `init` and `join` have in common. */
export interface SetupOptions {
  readonly address?: string
  readonly pool?: PoolName
  readonly yes?: boolean
  readonly standbysReady?: boolean
  readonly dryRun?: boolean
  readonly all?: boolean
  readonly statementTimeout: number
  readonly lockTimeout: number
  /** The program. */
  readonly main: string
  /** The file of the user's contexts. */
  readonly contexts: string
}

/** `details` are further fields of the JSON. */
export type SetupOutcome = Outcome & { readonly details?: object }

/** Runs the steps, and shows how far they have come. */
export async function showOutcome(
  context: CommandContext,
  { dryRun = false }: Pick<SetupOptions, 'dryRun'>,
  steps: () => Promise<SetupOutcome>,
): Promise<void> {
  try {
    const { lines, details, ...outcome } = await steps()
    const ok = outcome.state === 'done' || outcome.state === 'planned'
    context.terminal.show(
      () => ({ ok, dryRun, obstacles: [], ...outcome, ...details }),
      () => lines,
    )
    if (!ok) context.exitWith(EXIT_CODES.findings)
  } catch (error) {
    context.signal.throwIfAborted()
    throw explained(error)
  }
}

/** Keeps another `init` or `join` on this machine out. @throws MeridianError WORLD_IN_USE */
export const lockSetup = (): Promise<AsyncDisposable> => asStateOwner(() => lockWorld(join(STATE, 'setup')))

export function misused(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

export const stepLines = (heading: string, steps: readonly string[]): string[] =>
  [heading, ...steps.map((step) => `  ${step}`)].map(printable)

export const adoptionLimits = (
  { options, signal }: CommandContext,
  { statementTimeout, lockTimeout, standbysReady = false }: SetupOptions,
): Pick<Adoption, 'areStandbysReady' | 'connecting' | 'lockTimeoutMs' | 'signal' | 'triesStreams'> => ({
  connecting: { connectTimeoutMs: options.timeoutMs, statementTimeoutMs: statementTimeout },
  lockTimeoutMs: lockTimeout,
  areStandbysReady: standbysReady,
  triesStreams: true,
  signal,
})

/** The proxies of the databases of this machine's region, as they would be named on this machine. */
export function proxiesOf(
  topology: Topology,
  { region, host, address }: ThisMachine,
): { id: string; pool: PoolName; address: string }[] {
  const { slot, postgres = [] } = regionOf(topology, region)
  return postgres.flatMap(({ pool, proxies }, at) =>
    proxies?.includes(host ?? '') === false
      ? []
      : {
          id: proxyName(host === undefined ? region : `${region}-${host}`, pool),
          pool,
          address: hostPort(address, regionPorts(topology.basePort, slot).proxy(at + 1)),
        },
  )
}

/** Grants a role, as soon as the cluster answers. */
export const grantSoon = (context: CommandContext, client: MeridianClient, name: string, role: string): Promise<void> =>
  until(context, `${name} lacks the role ${role}`, () => grantRole(context, client, name, role).then(() => true))

/** Waits until the proxies of this machine listen, so that the application can be pointed at them. */
export async function untilProxiesListen(
  context: CommandContext,
  topology: Topology,
  machine: ThisMachine,
): Promise<void> {
  const host = dialHost(listenAddress(machine.address))
  for (const { id, address } of proxiesOf(topology, machine))
    await until(context, `${id} does not listen`, () => tcpOpen(host, splitHostPort(address).port))
}
