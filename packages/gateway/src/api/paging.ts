import { badField, isFields } from './json.ts'
import type { Fields } from './json.ts'
import type { ApiMethod } from './methods.ts'

// Pages for the lists that have no `page_token` of their own. All of this works on JSON.

export const PAGE_SIZE = { default: 500, max: 1000 } as const

/** Of a method that has `limit`, `more`, and fields that say after which item its answer begins. */
interface OwnCursor {
  /** Those of the request that `pageSize` and `pageToken` replace. */
  readonly fields: readonly string[]
  readonly after: (last: Fields) => Fields
}

const OWN_CURSORS: Partial<Record<string, OwnCursor>> = {
  ListRanges: { fields: ['limit', 'after'], after: ({ keyspace, start }) => ({ after: { keyspace, start } }) },
  ListQuarantine: {
    fields: ['limit', 'afterIndex', 'afterToken'],
    after: ({ entry }) => (isFields(entry) ? { afterIndex: entry['index'], afterToken: entry['token'] } : {}),
  },
}

export const ownCursorOf = ({ desc, list }: ApiMethod): OwnCursor | undefined => list && OWN_CURSORS[desc.name]

export interface Page {
  readonly size: number
  /** What the token holds. */
  readonly cursor: Fields
}

/** A size of 0 is the default, and one above the largest is the largest. */
export function pageOf({ desc }: ApiMethod, size: number, token: string): Page {
  const page = { size: Math.min(size || PAGE_SIZE.default, PAGE_SIZE.max), cursor: {} }
  if (token === '') return page
  try {
    const [name, cursor] = JSON.parse(Buffer.from(token, 'base64url').toString()) as unknown[]
    if (name === desc.name && isFields(cursor)) return { ...page, cursor }
  } catch {
    // As for a token of another list.
  }
  throw badField('pageToken', 'is no nextPageToken of this list: begin again without it')
}

/** The fields that the request gets. */
export function pageRequest(method: ApiMethod, { size, cursor }: Page): Fields {
  const own = ownCursorOf(method)
  if (own === undefined) return {}
  return { ...Object.fromEntries(own.fields.map((name) => [name, cursor[name]])), limit: size }
}

/**
 * The answer with one page, and `nextPageToken`. Other lists than those with a cursor are short, and are read whole for each page.
 * An item is known by its first field, so items that come or go between two pages shift nothing.
 */
export function pageAnswer(method: ApiMethod, { size, cursor }: Page, answer: Fields): Fields {
  const name = method.list?.jsonName ?? ''
  const items = answer[name] as readonly Fields[]
  const token = (next: Fields): string => Buffer.from(JSON.stringify([method.desc.name, next])).toString('base64url')
  const own = ownCursorOf(method)
  if (own !== undefined) {
    const last = answer['more'] === true ? items.at(-1) : undefined
    return { ...answer, nextPageToken: last === undefined ? '' : token(own.after(last)) }
  }
  const idOf = (item: unknown): string => JSON.stringify(isFields(item) ? Object.values(item)[0] : item) ?? ''
  const placeOf = (id: unknown): number => (id === undefined ? -1 : items.findIndex((item) => idOf(item) === id))
  const [last, next] = [placeOf(cursor['last']), placeOf(cursor['next'])]
  // If both neighbours of the bound are gone, an item had better come twice than never.
  const from = last >= 0 ? last + 1 : Math.max(next, 0)
  const end = from + size
  const nextPageToken = end < items.length ? token({ last: idOf(items[end - 1]), next: idOf(items[end]) }) : ''
  return { ...answer, [name]: items.slice(from, end), nextPageToken }
}
