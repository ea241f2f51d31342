import type { JSX } from 'preact'
import { href, route } from '../route.ts'
import { overview } from '../state/overview.ts'

/** The way out of a server that is silent or cut off. A page may not call other origins, so it cannot choose one itself. */
export function OtherServers({ isRelayed }: { readonly isRelayed: boolean }): JSX.Element | null {
  const { region: own, regions = [] } = overview.value ?? {}
  if (isRelayed)
    return (
      <p>
        While <code>meridian console</code> runs, it goes to another server as soon as one is current.
      </p>
    )
  const others = regions.filter(({ region, httpAddresses }) => region !== own && httpAddresses.length > 0)
  if (others.length === 0) return null
  const view = href(route.value.parts, Object.fromEntries(route.value.query))
  return (
    <>
      <p class="inline other-servers">
        Open this view in
        {others.flatMap(({ region, httpAddresses }) =>
          httpAddresses.map((address, at) => (
            <a key={address} class="button small" href={`${location.protocol}//${address}${view}`} title={address}>
              {at === 0 ? region : `${region} (${at + 1})`}
            </a>
          )),
        )}
      </p>
      <p class="hint">
        You may have to sign in there. <code>meridian console</code> finds a current server by itself.
      </p>
    </>
  )
}
