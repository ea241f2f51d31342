import { DrillServiceDefinition } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

/** No file has this setting, so it is kept apart from the others. */
export const DRILLS = 'drills'

export const onOrOff = (allowed: boolean): string => (allowed ? 'on' : 'off')

const service = (context: CommandContext, { client }: Connection) =>
  client.calls.of(DrillServiceDefinition, callOptions(context))

export async function drillsAllowed(context: CommandContext, connection: Connection): Promise<boolean> {
  return (await service(context, connection).getDrills({})).allowed
}

export async function setDrills(context: CommandContext, value: string, dryRun: boolean): Promise<void> {
  const allowed = ['on', 'true'].includes(value)
  if (!allowed && !['off', 'false'].includes(value))
    throw new MeridianError('INVALID_ARGUMENT', `${DRILLS} must be on or off, not ${JSON.stringify(value)}`)
  await using connection = await connect(context, { need: 'nothing' })
  const before = await service(context, connection).getDrills({})
  // The answer may be behind, so the call is made even if it seems to change nothing.
  if (!dryRun) await service(context, connection).allowDrills({ allowed })
  const [from, to] = [onOrOff(before.allowed), onOrOff(allowed)]
  context.terminal.show(
    () => ({ before: { drills: before.allowed }, after: { drills: allowed }, dryRun }),
    () => [
      from === to
        ? `${DRILLS} are already ${to}`
        : `${DRILLS}: ${from} -> ${to}${dryRun ? ' (dry run, not changed)' : ''}`,
    ],
  )
  if (!allowed && before.drill?.phase === 'run') context.terminal.note(`this ends ${before.drill.operation}`)
}
