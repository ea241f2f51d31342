import type { CallsOf } from '@meridian/client'
import { ParameterServiceDefinition, Rollout } from '@meridian/protocol'
import type { ParameterTarget } from '@meridian/protocol'
import { TEXT_LIMITS } from '@meridian/topology'
import { allPages } from '../../ask/all-pages.ts'
import { callOptions } from '../../change/range-results.ts'
import type { Connection } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'
import { wholeNumber } from '../../input/whole-number.ts'

export type ParameterService = CallsOf<typeof ParameterServiceDefinition>

export const parameterService = (context: CommandContext, { client }: Connection): ParameterService =>
  client.calls.of(ParameterServiceDefinition, callOptions(context))

/** An empty shell variable must not mean version 0. */
export const versionNumber = (text: string): number =>
  wholeNumber('a version', text.trim() || 'nothing', 0, TEXT_LIMITS.versionsMax)

export async function readTargets(
  context: CommandContext,
  connection: Connection,
  name: string,
): Promise<{ rollout: Rollout; targets: ParameterTarget[]; unreachable: string[] }> {
  const service = parameterService(context, connection)
  const pages = await allPages(context, (page) => service.listParameterTargets({ name, ...page }))
  return {
    rollout: pages[0]?.rollout ?? Rollout.decode(new Uint8Array()),
    targets: pages.flatMap((page) => page.targets),
    unreachable: [...new Set(pages.flatMap((page) => page.unreachable))],
  }
}
