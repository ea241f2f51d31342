import type { JSX } from 'preact'
import { Problem } from '../../api/problem.ts'
import { useQuery } from '../../api/use-query.ts'
import { route } from '../../route.ts'
import { Page } from '../../ui/layout.tsx'
import { Loaded } from '../../ui/status.tsx'

async function read(page: string, signal: AbortSignal): Promise<string> {
  const response = await fetch(`/console/assets/manual/${page}`, { signal })
  if (response.ok) return response.text()
  throw new Problem(response.status, response.status === 404 ? 'The manual has no such page.' : await response.text())
}

/** A page or section of the manual. The server has it, because an outage may take the internet too. */
export function ManualScreen(): JSX.Element {
  const { parts, query } = route.value
  const page = `${parts.slice(1).map(encodeURIComponent).join('/') || 'operating/runbooks'}.md`
  const loaded = useQuery((signal) => Promise.all([import('./prose.tsx'), read(page, signal)]), [page])
  if (loaded.data === undefined)
    return (
      <Page title="Manual">
        <Loaded query={loaded}>{() => null}</Loaded>
      </Page>
    )
  const [{ Prose }, markdown] = loaded.data
  return <Prose page={page} markdown={markdown} anchor={query.get('section') ?? ''} />
}
