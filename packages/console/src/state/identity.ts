import { signal } from '@preact/signals'
import { answer, api } from '../api/client.ts'
import type { Schemas } from '../api/client.ts'
import { allows } from './permissions.ts'

/** Who the server takes this browser for. */
export const identity = signal<Schemas['GetIdentityResponse'] | undefined>(undefined)

export async function loadIdentity(signal: AbortSignal): Promise<void> {
  identity.value = await answer(api.GET('/v1/identity', { signal }))
}

/** @param region set if a role for this region is enough */
export const can = (permission: string, region?: string): boolean =>
  allows(identity.value?.permissions ?? [], permission, region)
