import type { MeridianClient } from '@meridian/client'
import type { PlaceTenantsResponse, TenantOrder } from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { orderedList, sendOrders } from '../tenant/place.ts'
import type { Change } from './plan.ts'

type Forecast = Pick<
  PlaceTenantsResponse,
  'brokenStatements' | 'riskyStatements' | 'forwardedStatements' | 'waitingStatements'
> & {
  readonly keyspace: string
}

export const ordersOf = ({ tenants }: Extract<Change, { kind: 'place-tenants' }>): TenantOrder[] =>
  tenants.map(({ tenant, owner, standbys, residency = [] }) => ({
    tenant,
    owner,
    standbys: orderedList(standbys),
    residency: [residency].flat(),
    line: 0,
  }))

/**
 * Asks what each placement of tenants would do to the application's statements, and prints the warnings. The server judges
 * by the present state, so it may reject a placement that depends on an earlier step.
 */
export async function forecastTenants(
  context: CommandContext,
  client: MeridianClient,
  changes: readonly Change[],
): Promise<Forecast[]> {
  const forecasts: Forecast[] = []
  for (const change of changes) {
    if (change.kind !== 'place-tenants') continue
    const { keyspace } = change
    try {
      const { warnings, brokenStatements, riskyStatements, forwardedStatements, waitingStatements } = await sendOrders(
        context,
        client,
        keyspace,
        {
          tenants: ordersOf(change),
        },
      )
      for (const warning of warnings) context.terminal.note(printable(warning))
      forecasts.push({ keyspace, brokenStatements, riskyStatements, forwardedStatements, waitingStatements })
    } catch (error) {
      context.signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      context.terminal.note(printable(`it is unknown which statements of ${keyspace} would break: ${error.message}`))
    }
  }
  return forecasts
}
