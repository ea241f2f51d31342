import { signal } from '@preact/signals'
import createClient from 'openapi-fetch'
import { problemOfAnswer } from './problem.ts'
import type { components, paths } from './schema.d.ts'

export type Schemas = components['schemas']

// `meridian console` hands over the key of its session. Unlike a cookie, the storage belongs to this port alone.
const given = /^#key=([\w-]+)$/.exec(location.hash)?.[1]
if (given !== undefined) {
  localStorage.setItem('relay', `/${given}`)
  history.replaceState(null, '', location.pathname)
}

/** What precedes the path of each call. */
export const API_BASE = localStorage.getItem('relay') ?? ''

export const api = createClient<paths>({ baseUrl: API_BASE })

/** The server does not know who calls. */
export const needsSignIn = signal(false)

interface Result<Data> {
  readonly data?: Data
  readonly error?: unknown
  readonly response: Response
}

/** The body of a call that succeeded: `await answer(api.GET(...))`. @throws Problem */
export async function answer<Data>(call: Promise<Result<Data>>): Promise<NonNullable<Data>> {
  const { data, error, response } = await call
  if (response.status === 401) needsSignIn.value = true
  if (data === undefined || data === null) throw problemOfAnswer(response.status, error)
  return data
}
