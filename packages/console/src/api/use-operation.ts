import { answer, api } from './client.ts'
import type { Schemas } from './client.ts'
import { useQuery } from './use-query.ts'
import type { QueryState } from './use-query.ts'

export const getOperation = (operation: string, signal: AbortSignal): Promise<Schemas['GetOperationResponse']> =>
  answer(api.GET('/v1/operations/{operation}', { params: { path: { operation } }, signal }))

/** Follows an operation until it has ended. */
export const useOperation = (id: string): QueryState<Schemas['GetOperationResponse']> =>
  useQuery(
    (signal) => getOperation(id, signal),
    [id],
    1000,
    ({ operation }) => operation?.ended === true,
  )
