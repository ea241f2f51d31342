import { pagesOf } from '@meridian/rpc'
import { persistently } from '../change/following.ts'
import type { CommandContext } from '../program/program.ts'

const PAGE_SIZE = 1000

export async function allPages<T extends { readonly nextPageToken: string }>(
  context: CommandContext,
  list: (page: { pageSize: number; pageToken: string }) => Promise<T>,
): Promise<T[]> {
  const pages: T[] = []
  for await (const page of pagesOf((pageToken) =>
    persistently(context, () => list({ pageSize: PAGE_SIZE, pageToken })),
  ))
    pages.push(page)
  return pages
}
