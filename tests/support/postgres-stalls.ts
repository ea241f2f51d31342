import { expect } from 'vitest'
import type { PostgresRegions, Site } from './postgres-regions.ts'

const obstaclesOf = (site: Site): string[] => site.positions().flatMap(({ obstacle }) => obstacle ?? [])

/** Until the obstacle of a shard has this text. @returns all of it */
export const told = ({ until }: PostgresRegions, site: Site, text: string): Promise<string> =>
  until(`${site.name} says "${text}"`, () => obstaclesOf(site).find((each) => each.includes(text)))

/** Until a query gives a row. @param from what follows `select from` */
export const arrived = ({ until }: PostgresRegions, site: Site, from: string): Promise<boolean> =>
  until(`${site.name} has ${from}`, async () => (await site.sql(`select from ${from}`)).length > 0)

export async function expectHealed(regions: PostgresRegions): Promise<void> {
  for (const site of regions.sites)
    await arrived(regions, site, `meridian.copy having bool_and(document ->> 'state' in ('leading', 'following'))`)
  await regions.until('no obstacle is left', () => regions.sites.flatMap(obstaclesOf).length === 0)
  await regions.settled()
  expect(await regions.differences()).toEqual([])
}
