import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useOperation } from '../../api/use-operation.ts'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { overview, regionOf } from '../../state/overview.ts'
import { bounds, counted, duration, figure, sentence } from '../../ui/format.ts'
import { Facts } from '../../ui/layout.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { lagText } from './lag.ts'

interface TransferPlan extends Plan {
  /** The transfer is refused if the range has changed since the dry run. */
  readonly generation: string
}

export function TransferDialog({ range }: { readonly range: Schemas['Range'] }): JSX.Element {
  const { keyspace, start: key, owner, standbys } = range
  const all = overview.value?.regions.map(({ region }) => region) ?? []
  const others = [...new Set([...standbys, ...all])].filter((id) => id !== owner)
  const [target, setTarget] = useState(others.find((id) => regionOf(id)?.state !== 'lost') ?? others[0] ?? owner)

  const dryRun = async (signal: AbortSignal): Promise<TransferPlan> => {
    const query = { keyspace, key, target }
    const [planned] = (await answer(api.GET('/v1/transfers:plan', { params: { query }, signal }))).transfers
    return {
      view: planned && <Planned planned={planned} />,
      isBlocked: planned?.obstacles.length !== 0,
      generation: planned?.range?.generation ?? range.generation,
    }
  }
  const apply = async ({ reason, headers, signal }: Order, { generation }: TransferPlan): Promise<JSX.Element> => {
    const body = { key, target, reason, expectedGeneration: generation }
    const call = api.POST('/v1/keyspaces/{keyspace}/ranges:transfer', {
      params: { path: { keyspace } },
      body,
      headers,
      signal,
    })
    return <Progress operation={(await answer(call)).operation?.operation ?? ''} />
  }
  return (
    <ChangeDialog
      title={`Transfer range ${range.rangeId}`}
      verb="Transfer"
      command={['range', 'transfer', `${keyspace}/${key}`, '--to', target]}
      dryRun={dryRun}
      apply={apply}
    >
      <label class="field">
        <span>New owner</span>
        <select value={target} onChange={(event) => setTarget(event.currentTarget.value)}>
          {others.map((id) => (
            <option key={id} value={id}>
              {standbys.includes(id) ? `${id} (standby)` : id}
            </option>
          ))}
        </select>
      </label>
    </ChangeDialog>
  )
}

function Planned({ planned }: { readonly planned: Schemas['PlannedTransfer'] }): JSX.Element {
  const { range, target, obstacles, remarks, shards, lagUnknown, commitMs, writesPerS } = planned
  const rate = range?.pool === undefined ? `, at ${figure(writesPerS)} writes/s` : ''
  return (
    <>
      {obstacles.length === 0 && (
        <Notice tone="good" title="Nothing prevents it.">
          Writes pause for a moment, and none is lost.
        </Notice>
      )}
      {obstacles.map((text) => (
        <Notice key={text} tone="bad">
          {sentence(text)}
        </Notice>
      ))}
      {remarks.map((text) => (
        <Notice key={text}>{sentence(text)}</Notice>
      ))}
      <Facts
        of={{
          Keys: range && <code>{`${range.keyspace} ${bounds(range.start, range.end, range.integerKeys)}`}</code>,
          Moves: `${counted(shards, 'shard')} from ${range?.owner} to ${target}${rate}`,
          'Replication lag': lagUnknown ? 'not known' : lagText(planned),
          'Global commits': commitMs > 0 ? `about ${duration(commitMs)}` : 'not known',
        }}
      />
    </>
  )
}

function Progress({ operation }: { readonly operation: string }): JSX.Element {
  const state = useOperation(operation)
  return (
    <Loaded query={state}>
      {({ operation: { ended = false, phase, target, note = '' } = {} }) =>
        !ended ? (
          <Notice title={`The transfer runs: ${phase}.`}>It goes on if you close this.</Notice>
        ) : phase === 'done' ? (
          <Notice tone="good" title={`${target} owns the range.`} />
        ) : (
          <Notice tone="warn" title={`The transfer ended as ${phase}.`}>
            {note && sentence(note)}
          </Notice>
        )
      }
    </Loaded>
  )
}
