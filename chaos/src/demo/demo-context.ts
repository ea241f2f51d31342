import type { Recorder } from '@meridian/history'
import type { WorldWitnesses } from '@meridian/history/witness'
import type { World, WorldRegion } from '@meridian/lab'
import type { Clock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import type { KeyspaceName, OperationId } from '@meridian/topology'
import type { CountryPlan } from '../cities/plan.ts'
import type { Printer } from '../report/printer.ts'
import type { RecordedClient } from '@meridian/drill/workload/recorded-client'

/** Shared by all acts. */
export interface DemoContext {
  readonly world: World
  readonly witnesses: WorldWitnesses
  readonly recorder: Recorder
  readonly printer: Printer
  readonly clock: Clock
  readonly signal: AbortSignal
  /** One client in each region, in the order of the world's regions. */
  readonly clients: readonly RecordedClient[]
  readonly keyspace: KeyspaceName
  /** In key order. */
  readonly plan: readonly CountryPlan[]
  readonly random: () => number
  /** Returns a new id each time. */
  readonly operation: (what: string) => OperationId
}

/** Results of an act for `--json`: anything that JSON can hold. */
export type Figures = Readonly<Record<string, unknown>>

export interface Act {
  readonly name: string
  /** One or two sentences for the user. */
  readonly shows: string
  /** Other acts that are played whenever this one is. */
  readonly needs?: readonly string[]
  /** @throws MeridianError when the act cannot finish; the history recorded until then is judged anyway */
  readonly play: (context: DemoContext) => Promise<Figures>
}

export function clientIn(context: Pick<DemoContext, 'clients'>, region: string): RecordedClient {
  const found = context.clients.find((client) => client.region.id === region)
  if (found === undefined) throw new MeridianError('REGION_UNKNOWN', `the demo has no client in ${region}`)
  return found
}

export function regionIn(world: World, region: string): WorldRegion {
  const found = world.regions.find((each) => each.id === region)
  if (found === undefined) throw new MeridianError('REGION_UNKNOWN', `the cluster has no region ${region}`)
  return found
}
