import type { MeridianClient } from '@meridian/client'
import type { World, WorldRegion } from '@meridian/lab'
import type { Route } from '@meridian/router'
import { waitFor } from '@meridian/testkit'
import { keyOfText } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { expect } from 'vitest'
import { meridian } from './meridian.ts'

export function regionIn(world: World, id: string): WorldRegion {
  const found = world.regions.find((region) => region.id === id)
  if (found === undefined) throw new Error(`no region ${id}`)
  return found
}

/** Runs a command with `--json` and returns its document. The command must end with `exit`. */
export async function toldBy(data: string, line: string, exit = 0) {
  const { code, out, err } = await meridian(data, '--json', ...line.split(' '))
  // With another exit code, the document says why.
  expect({ line, code, err, out }).toEqual({ line, code: exit, err: expect.anything(), out: expect.anything() })
  return JSON.parse(out)
}

/** The client's route to a key, once it satisfies `wanted`. */
export function routeFrom(
  { router }: MeridianClient,
  keyspace: KeyspaceName,
  key: string,
  wanted: (route: Route) => boolean = () => true,
): Promise<Route> {
  const route = () => router.route(keyspace, keyOfText(key))
  return waitFor(
    `a route to ${key}`,
    () => {
      const found = route()
      return found.ok && wanted(found.route) ? found.route : undefined
    },
    { timeoutMs: 60_000, diagnose: () => JSON.stringify(route(), (_, each) => String(each)) },
  )
}
