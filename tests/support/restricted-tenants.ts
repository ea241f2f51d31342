import { MOVE_ABORTED } from './command-error.ts'
import type { PostgresRegions } from './postgres-regions.ts'

/** Keeps one tenant of `shop` in `us` and another in `eu`. Then no database holds every tenant. */
export async function restrictTenants(regions: PostgresRegions, tenants: { us: number; eu: number }): Promise<void> {
  await Promise.all(
    Object.entries(tenants).map(([region, tenant]) =>
      regions.until(
        `tenant ${tenant} is only in ${region}`,
        () => regions.command(`tenant restrict shop/${tenant} --to ${region}`),
        MOVE_ABORTED,
      ),
    ),
  )
  await regions.settled(0)
}

/** The output of `residency report`, once every place has answered. One that is late leaves its ranges unknown. */
export const knownReport = (regions: PostgresRegions, flags: string, exits: number[]): Promise<string> =>
  regions.until(
    'every place answers the residency report',
    async () => {
      const report = await regions.command(`residency report ${flags}`.trim(), exits)
      return (
        /"unknown": 0,|, 0 unknown$/m.test(report) && !/^not (asked|counted):|"unknown": "[^"]/m.test(report) && report
      )
    },
    ['FINDINGS'],
  )
