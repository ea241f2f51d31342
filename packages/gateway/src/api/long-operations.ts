import type { MoveShardResponse, Operation, ReplicaMove } from '@meridian/protocol'
import type { Fields } from './json.ts'
import type { ApiMethod } from './methods.ts'

// Work that goes on after the answer: the operations of the global tier, and the moves of replicas in a region.

export interface Progress {
  /** The path at which it can be read, waited for and aborted. */
  readonly location: string
  readonly hasEnded: boolean
}

const OPERATION = 'meridian.control.v1.Operation'

const moveAt = (region: unknown, operation: string): string =>
  `/v1/regions/${String(region)}/moves/${encodeURIComponent(operation)}`

function ofMove({ move, region }: Fields): Progress {
  const { operation, phase } = move as ReplicaMove
  return { location: moveAt(region, operation), hasEnded: phase === 'done' || phase === 'aborted' }
}

function ofShardMove(response: Fields): Progress | undefined {
  const { operation, region, ended } = response as unknown as MoveShardResponse
  return operation === '' ? undefined : { location: moveAt(region, operation), hasEnded: ended }
}

type ReadProgress = (response: Fields) => Progress | undefined

const MOVES: Partial<Record<string, ReadProgress>> = { MoveReplica: ofMove, GetMove: ofMove, MoveShard: ofShardMove }

/** Undefined if the answers of the method tell of no such work. */
export function progressReader({ desc }: ApiMethod): ReadProgress | undefined {
  const field = desc.output.fields.find((each) => each.fieldKind === 'message' && each.message.typeName === OPERATION)
  if (field === undefined) return MOVES[desc.name]
  return (response) => {
    const found = response[field.localName] as Operation | undefined
    return found && { location: `/v1/operations/${encodeURIComponent(found.operation)}`, hasEnded: found.ended }
  }
}

/** Such a method answers 202 until its work has ended. */
export const beginsWork = (method: ApiMethod): boolean =>
  method.verb !== 'GET' &&
  !method.variables.some(({ name }) => name === 'operation') &&
  progressReader(method) !== undefined

/** Such a method takes `waitMs`. */
export const canWait = ({ desc }: ApiMethod): boolean => desc.name === 'GetOperation' || desc.name === 'GetMove'
