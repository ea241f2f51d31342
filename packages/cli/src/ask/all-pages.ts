import { persistently } from '../change/following.ts'
import type { CommandContext } from '../program/program.ts'

const PAGE_SIZE = 1000

export async function allPages<T extends { readonly nextPageToken: string }>(
  context: CommandContext,
  list: (page: { pageSize: number; pageToken: string }) => Promise<T>,
): Promise<T[]> {
  const pages: T[] = []
  for (let pageToken = ''; pages.length === 0 || pageToken !== '';) {
    const asked = { pageSize: PAGE_SIZE, pageToken }
    const page = await persistently(context, () => list(asked))
    pages.push(page)
    pageToken = page.nextPageToken
  }
  return pages
}
