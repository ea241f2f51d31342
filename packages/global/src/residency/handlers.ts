import { hash } from 'node:crypto'
import { toWireRange } from '@meridian/protocol'
import type { ResidencyServiceDefinition, SetResidencyRequest, SetResidencyResponse } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  EMPTY_KEY,
  generation,
  invalidField,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  operationId,
  OWNERSHIP_BATCH_MAX,
  residencyRule,
  withResidency,
} from '@meridian/topology'
import type { OperationId, RangeDescriptor, RegionId, SetResidencyCommand } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { ASKED } from '../ownership/ownership-service.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { knownRegion } from '../request-checks.ts'

export interface ResidencyParts {
  readonly ownership: Pick<OwnershipService, 'mutate' | 'lookupLocal' | 'catchUp'>
  readonly globalView: Pick<GlobalView, 'regions' | 'ranges' | 'revision'>
}

/** Changed ranges that an answer lists. */
const LISTED_MAX = 1000

export function residencyHandlers(
  parts: () => ResidencyParts,
): Pick<HandlersOf<typeof ResidencyServiceDefinition>, 'setResidency' | 'clearResidency'> {
  return {
    setResidency: async (request, { signal }) =>
      change(parts(), request, checkedRule(parts(), request.regions), signal),
    clearResidency: async (request, { signal }) => change(parts(), request, undefined, signal),
  }
}

/** @throws MeridianError VERSION_MISMATCH while a server may run that would ignore the rule; REGION_UNKNOWN */
export function checkedRule(
  server: Pick<ResidencyParts, 'globalView'>,
  names: readonly string[],
  field?: string,
): readonly RegionId[] {
  return residencyRule(
    names.map((name) => knownRegion(server, name)),
    field,
  )
}

async function change(
  { ownership, globalView }: ResidencyParts,
  request: Omit<SetResidencyRequest, 'regions'>,
  regions: readonly RegionId[] | undefined,
  signal: AbortSignal,
): Promise<SetResidencyResponse> {
  const keyspace = keyspaceName(request.keyspace)
  const key = request.key && keyOfBytes(request.key)
  const { expectedGeneration } = request
  if (key === undefined && expectedGeneration !== undefined)
    throw invalidField('expectedGeneration', 'expectedGeneration: only a range has a generation; give its key')
  await ownership.catchUp(signal)
  const held = ownership.lookupLocal(keyspace, key ?? EMPTY_KEY)
  const command: SetResidencyCommand = {
    kind: 'set-residency',
    keyspace,
    ...(key !== undefined && { key }),
    ...(regions && { regions }),
    ...(expectedGeneration !== undefined && {
      expected: [{ start: held.start, generation: generation(expectedGeneration) }],
    }),
  }
  if (request.validateOnly) {
    if ((expectedGeneration ?? held.generation) !== held.generation)
      throw new MeridianError('GENERATION_MISMATCH', `range ${held.rangeId} has generation ${held.generation}`)
    return answer(withResidency(globalView.ranges, command), globalView.revision)
  }
  const operation = operationId(request.operation)
  const changed: RangeDescriptor[] = []
  // Each batch is decided anew, so it also finds the parts of a range that was split meanwhile.
  for (let batch = 1; ; batch += 1) {
    const { ranges, revision } = await ownership.mutate(batchOperation(operation, batch), command, signal, ASKED)
    changed.push(...ranges)
    if (ranges.length < OWNERSHIP_BATCH_MAX) return answer(changed, revision)
  }
}

const answer = (changed: readonly RangeDescriptor[], revision: bigint): SetResidencyResponse => ({
  changed: changed.length,
  ranges: changed.slice(0, LISTED_MAX).map(toWireRange),
  revision,
})

/** The caller's id may be as long as any, so later batches keep only its beginning. */
const batchOperation = (operation: OperationId, batch: number): OperationId =>
  batch === 1 ? operation : operationId(`${operation.slice(0, 40)}:${hash('sha256', operation).slice(0, 12)}:${batch}`)
