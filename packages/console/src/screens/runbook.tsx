import type { JSX } from 'preact'
import { useQuery } from '../api/use-query.ts'
import { Page } from '../ui/layout.tsx'
import { Loaded } from '../ui/status.tsx'

/** A section of the manual's runbooks. They are part of the console, because an outage may take the internet too. */
export function RunbookScreen({ id }: { readonly id: string | undefined }): JSX.Element {
  const text = useQuery(() => import('./runbook-text.tsx'), [])
  const runbook = text.data?.runbookOf(id)
  return (
    <Page title={runbook?.title ?? 'Runbooks'} above={runbook && 'Runbook'}>
      <Loaded query={text}>
        {({ RunbookList }) => (
          <div class="card">
            <div class="prose">{runbook?.body ?? <RunbookList />}</div>
          </div>
        )}
      </Loaded>
    </Page>
  )
}
