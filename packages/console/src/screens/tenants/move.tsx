import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useOperation } from '../../api/use-operation.ts'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { overview, regionOf } from '../../state/overview.ts'
import { sentence } from '../../ui/format.ts'
import { Facts } from '../../ui/layout.tsx'
import { FromTo } from '../../ui/region-name.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { tenantText } from '../../ui/tenant-text.ts'
import { OperationLink, Progress } from '../operations/operation-parts.tsx'
import { perTransaction } from './tax-parts.tsx'

type Placed = Schemas['PlaceTenantsResponse']

interface MoveProps {
  readonly keyspace: string
  /** Absent: the home of the global tables. */
  readonly tenant?: string
  readonly owner: string
  readonly residency?: readonly string[]
  readonly tax?: Schemas['TenantTax'] | undefined
}

export function MoveDialog({ keyspace, tenant, owner, residency = [], tax }: MoveProps): JSX.Element {
  const others = (overview.value?.regions ?? []).map(({ region }) => region).filter((id) => id !== owner)
  const isAllowed = (id: string): boolean => residency.length === 0 || residency.includes(id)
  const usable = others.filter((id) => isAllowed(id) && regionOf(id)?.state !== 'lost')
  const [to, setTo] = useState(usable.find((id) => id === tax?.best) ?? usable[0] ?? others[0] ?? owner)
  const taxIn = (id: string): string | undefined => {
    const cost = tax?.predictions.find(({ region }) => region === id)?.cost
    return cost && tax?.usage?.transactions ? perTransaction(cost.totalMs, tax.usage) : undefined
  }
  const remark = (id: string): string | undefined => {
    if (!isAllowed(id)) return 'its rule forbids it'
    return regionOf(id)?.state === 'lost' ? 'lost' : taxIn(id) && `tax ${taxIn(id)}`
  }

  const place = (body: { validateOnly: true } | { reason: string }, call: Partial<Order>): Promise<Placed> => {
    const options = { params: { path: { keyspace } }, headers: call.headers ?? {}, signal: call.signal ?? null }
    return tenant === undefined
      ? answer(api.POST('/v1/keyspaces/{keyspace}/home:move', { ...options, body: { ...body, to } }))
      : answer(
          api.POST('/v1/keyspaces/{keyspace}/tenants:place', {
            ...options,
            body: { ...body, tenants: [{ tenant, owner: to }] },
          }),
        )
  }
  const dryRun = async (signal: AbortSignal): Promise<Plan> => {
    const planned = await place({ validateOnly: true }, { signal })
    const saving = taxIn(owner) && taxIn(to) && `${taxIn(to)} in place of ${taxIn(owner)}, predicted`
    return {
      view: <Planned planned={planned} tax={saving} label={tenant === undefined ? 'Home' : 'Owner'} />,
      isBlocked: planned.obstacles.length > 0 || planned.changed === 0,
    }
  }
  const apply = async (order: Order): Promise<JSX.Element> => {
    const { operation } = await place({ reason: order.reason }, order)
    const done = tenant === undefined ? `${to} is the home.` : `${to} owns the tenant.`
    return operation ? <Job id={operation.operation} done={done} /> : <Notice tone="good" title={done} />
  }
  const subject =
    tenant === undefined ? ['home', 'move', keyspace] : ['tenant', 'move', `${keyspace}/${tenantText(tenant)}`]
  return (
    <ChangeDialog
      title={tenant === undefined ? `Move the home of ${keyspace}` : 'Move the tenant'}
      verb="Move"
      command={[...subject, '--to', to]}
      dryRun={dryRun}
      apply={apply}
    >
      <label class="field">
        <span>{tenant === undefined ? 'New home' : 'New owner'}</span>
        <select value={to} onChange={(event) => setTo(event.currentTarget.value)}>
          {others.map((id) => (
            <option key={id} value={id}>
              {remark(id) ? `${id} (${remark(id)})` : id}
            </option>
          ))}
        </select>
      </label>
    </ChangeDialog>
  )
}

interface PlannedProps {
  readonly planned: Placed
  readonly tax: string | undefined
  readonly label: string
}

function Planned({ planned, tax, label }: PlannedProps): JSX.Element {
  const { changed, changes, obstacles, warnings } = planned
  const { from, to } = changes[0] ?? {}
  return (
    <>
      {changed === 0 && <Notice title="It is there already." />}
      {obstacles.map((text) => (
        <Notice key={text} tone="bad">
          {sentence(text)}
        </Notice>
      ))}
      {warnings.map((text) => (
        <Notice key={text} tone="warn">
          {sentence(text)}
        </Notice>
      ))}
      {changed > 0 && obstacles.length === 0 && (
        <Notice tone={warnings.length === 0 ? 'good' : 'info'} title="Nothing prevents it.">
          The rows are copied first. Proxies hold transactions during the switch, and none is lost.
        </Notice>
      )}
      {from && to && (
        <Facts
          of={{
            [label]: <FromTo source={from.owner} target={to.owner} />,
            'Standbys then': to.standbys.join(', ') || 'none',
            'Tax then': tax,
          }}
        />
      )}
    </>
  )
}

function Job({ id, done }: { readonly id: string; readonly done: string }): JSX.Element {
  const state = useOperation(id)
  return (
    <Loaded query={state}>
      {({ operation: job }) => {
        if (job === undefined) return null
        if (job.ended && job.phase === 'done') return <Notice tone="good" title={done} />
        return (
          <div class="stack tight">
            <Notice
              tone={job.ended ? 'warn' : 'info'}
              title={job.ended ? `The move ended as ${job.phase}.` : 'The move runs.'}
            >
              {job.note && sentence(job.note)} {!job.ended && 'It goes on if you close this.'}
            </Notice>
            <Progress of={job} />
            <p>
              Its operation: <OperationLink of={job} />
            </p>
          </div>
        )
      }}
    </Loaded>
  )
}
