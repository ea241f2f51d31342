import { signal } from '@preact/signals'

const BASE = '/console'

export interface Route {
  /** The decoded parts of the path below `/console/`. */
  readonly parts: readonly string[]
  readonly query: URLSearchParams
}

export type Query = Readonly<Record<string, string | undefined>>

function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

const current = (): Route => ({
  parts: location.pathname.slice(BASE.length).split('/').filter(Boolean).map(decoded),
  query: new URLSearchParams(location.search),
})

/** The address that the browser shows. */
export const route = signal(current())
addEventListener('popstate', () => (route.value = current()))

/** The address of a view, such as `href(['regions', id])`. Parameters that are undefined are left out. */
export function href(parts: readonly string[], query: Query = {}): string {
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]))
  const search = new URLSearchParams(given).toString()
  return `${BASE}/${parts.map(encodeURIComponent).join('/')}${search === '' ? '' : `?${search}`}`
}

/** The present address with other parameters. */
export const hrefWith = (query: Query): string =>
  href(route.value.parts, { ...Object.fromEntries(route.value.query), ...query })

/** The key is a parameter, because a path cannot hold keys such as `..`. */
export const rangeHref = (keyspace: string, key: string): string => href(['ranges', keyspace], { key })

export const tenantHref = (keyspace: string, tenant: string): string => href(['tenants', keyspace], { tenant })

export const outageHref = ({ keyspace, region, term }: { keyspace: string; region: string; term: number }): string =>
  href(['outages', keyspace, region], { term: String(term) })

/** @param place below `docs/`, such as `operating/failover.md#failback` */
export function manualHref(place: string): string {
  const [page = '', section] = place.split('#')
  return href(['manual', ...page.replace(/\.md$/, '').split('/')], { section })
}

export function navigate(address: string): void {
  history.pushState(null, '', address)
  route.value = current()
}
