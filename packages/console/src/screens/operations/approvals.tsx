import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { sentence } from '../../ui/format.ts'
import { Card, Facts } from '../../ui/layout.tsx'
import { Badge, Notice } from '../../ui/status.tsx'

type Proposal = Schemas['Proposal']

const identityNow = (signal: AbortSignal): Promise<Schemas['GetIdentityResponse']> =>
  answer(api.GET('/v1/identity', { signal }))

/** What waits for a second person. Nothing is shown while nothing waits. */
export function Approvals(): JSX.Element | null {
  const { proposals = [], subjects = [] } = useQuery(identityNow, [], 3000).data ?? {}
  if (proposals.length === 0) return null
  return (
    <Card
      title="Waiting for a second person"
      hint="After the approval, whoever asked gives the command again. A request ends after an hour."
    >
      <ul class="rows">
        {proposals.map((proposal) => (
          <li key={proposal.id}>
            <p>
              {sentence(proposal.what)} <span class="hint">Asked by {proposal.by}</span>
            </p>
            {proposal.approvedBy === '' ? (
              subjects.some((subject) => subject.replace(/^(client|user):/, '') === proposal.by) ? (
                <Badge>your own request</Badge>
              ) : (
                <ChangeButton
                  permission={proposal.permission}
                  class="small"
                  dialog={<ApproveDialog proposal={proposal} />}
                >
                  Approve…
                </ChangeButton>
              )
            ) : (
              <Badge tone="good">approved by {proposal.approvedBy}</Badge>
            )}
          </li>
        ))}
      </ul>
    </Card>
  )
}

function ApproveDialog({ proposal: { id, by } }: { readonly proposal: Proposal }): JSX.Element {
  const dryRun = async (signal: AbortSignal): Promise<Plan> => {
    const now = (await identityNow(signal)).proposals.find((each) => each.id === id)
    if (now?.approvedBy !== '')
      return { view: <Notice tone="bad" title="This request does not wait any more." />, isBlocked: true }
    const view = (
      <>
        <Notice tone="warn">{now.by} may then do this once. The approval itself changes nothing.</Notice>
        <Facts of={{ Request: now.what, Permission: <code>{now.permission}</code> }} />
      </>
    )
    return { view }
  }
  const apply = async ({ headers, signal }: Order): Promise<JSX.Element> => {
    await answer(api.POST('/v1/proposals/{id}:approve', { params: { path: { id } }, body: {}, headers, signal }))
    return (
      <Notice tone="good" title="Approved.">
        {by} can give the command again now.
      </Notice>
    )
  }
  return (
    <ChangeDialog
      title="Approve a request"
      verb="Approve it"
      command={['access', 'approve', id]}
      dryRun={dryRun}
      apply={apply}
    />
  )
}
