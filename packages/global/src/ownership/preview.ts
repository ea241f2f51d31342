import { ZERO_TIMESTAMP } from '@meridian/hlc'
import { decideOwnership, MeridianError, NEXT_RANGE_ID_KEY, operationId, rangeId } from '@meridian/topology'
import type { OwnershipCommand } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { ASKED } from './ownership-service.ts'
import type { OwnershipOutcome, OwnershipService } from './ownership-service.ts'

export interface PreviewParts {
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp'>
  readonly globalView: Pick<GlobalView, 'ranges' | 'deleted' | 'record' | 'revision' | 'clusterVersion'>
}

/**
 * Commits the command. With `validateOnly`, returns the ranges as they would be: new ones may get other ids.
 *
 * @param check for what depends on the ranges: before this call, the view may lack them
 */
export async function mutateOrPreview(
  { ownership, globalView: view }: PreviewParts,
  { operation, validateOnly }: { readonly operation: string; readonly validateOnly?: boolean | undefined },
  command: OwnershipCommand,
  signal: AbortSignal,
  check = (): void => {},
): Promise<OwnershipOutcome> {
  if (validateOnly !== true) return ownership.mutate(operationId(operation), command, signal, { ...ASKED, check })
  await ownership.catchUp(signal)
  check()
  const next = view.record(NEXT_RANGE_ID_KEY)
  if (next === undefined) throw new MeridianError('UNAVAILABLE', 'the global tier is not bootstrapped yet')
  const decision = decideOwnership(view.ranges, command, {
    operation: operationId('dry-run'),
    stamp: ZERO_TIMESTAMP,
    clusterVersion: view.clusterVersion,
    // The answer shows no shards.
    shardsOf: () => [],
    deleted: view.deleted.get(command.keyspace),
    nextRangeId: rangeId(Number(Buffer.from(next.value).toString())),
  })
  if (!decision.ok) throw decision.error
  return { ranges: decision.puts, revision: view.revision }
}
