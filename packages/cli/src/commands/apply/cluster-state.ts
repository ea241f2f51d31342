import type { MeridianClient } from '@meridian/client'
import type { Desired } from '@meridian/deploy/desired'
import { toAccess } from '@meridian/global'
import { AccessServiceDefinition } from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import { persistently } from '../../change/following.ts'
import type { CommandContext } from '../../program/program.ts'
import { noteNextSteps } from '../config/next-steps.ts'
import { accessPlan, exportedAccess, exportedSettings, settingsSteps } from './cluster-plan.ts'
import type { AccessChange, AccessOptions, AccessPlan } from './cluster-plan.ts'

/** A step of any part of the file, ready to be taken. */
export interface Action {
  readonly kind: string
  readonly keyspace: string | null
  readonly text: string
  readonly take: () => Promise<unknown>
  /** Asks a server whether it would refuse, where the plan cannot tell. */
  readonly check?: () => Promise<unknown>
}

export async function settingsActions(
  context: CommandContext,
  { operations }: MeridianClient,
  desired: Desired,
): Promise<Action[]> {
  if (desired.settings === undefined) return []
  const { settings, revision } = await operations.settings(callOptions(context))
  return settingsSteps(desired, settings).map(({ change: { kind, changes }, text }) => ({
    kind,
    keyspace: null,
    text,
    check: () => operations.changeSettings(changes, revision, true, callOptions(context)),
    take: async () => {
      await operations.changeSettings(changes, revision, false, callOptions(context))
      noteNextSteps(context, changes)
    },
  }))
}

export async function accessActions(
  context: CommandContext,
  client: MeridianClient,
  desired: Desired,
  options: Omit<AccessOptions, 'caller'>,
): Promise<Omit<AccessPlan, 'steps'> & { actions: Action[] }> {
  if ((desired.roles ?? desired.grants) === undefined) return { actions: [], held: [], unlisted: [], problems: [] }
  const server = () => client.calls.of(AccessServiceDefinition, callOptions(context))
  const [access, { subjects }] = await Promise.all([server().getAccess({}), server().getIdentity({})])
  const { steps, ...others } = accessPlan(desired, toAccess(access), { ...options, caller: subjects })
  const send = (change: AccessChange): Promise<unknown> => {
    if (change.kind === 'set-role') return server().setRole(change)
    return change.kind === 'grant' ? server().grantRoles(change) : server().revokeRoles(change)
  }
  const actions = steps.map(({ change, text }) => ({
    kind: change.kind,
    keyspace: null,
    text,
    take: () => persistently(context, () => send(change)),
  }))
  return { actions, ...others }
}

/** Settings, roles and grants for a file. What the caller may not read is left out, with a note. */
export async function exportedCluster(context: CommandContext, { calls, operations }: MeridianClient): Promise<object> {
  const without =
    (part: string) =>
    (error: unknown): object => {
      if (!isMeridianError(error, 'FORBIDDEN')) throw error
      context.terminal.note(`the file has no ${part}: ${error.message}`)
      return {}
    }
  const call = callOptions(context)
  const [settings, access] = await Promise.all([
    operations.settings(call).then((answer) => exportedSettings(answer.settings), without('settings')),
    calls
      .of(AccessServiceDefinition, call)
      .getAccess({})
      .then((answer) => exportedAccess(toAccess(answer)), without('roles and grants')),
  ])
  return { ...settings, ...access }
}
