import { signal } from '@preact/signals'
import { answer, api, API_BASE, needsSignIn } from '../api/client.ts'
import type { Schemas } from '../api/client.ts'
import { problemOf } from '../api/problem.ts'
import type { Problem } from '../api/problem.ts'
import { loadIdentity } from './identity.ts'

export type Overview = Schemas['Overview']
export type Region = Schemas['RegionOverview']

/** The server sends at least every 5 s. */
const SILENCE_MS = 12_000
const RETRY_MS = 2000
/** A region's map is confirmed every few seconds. */
export const MAP_OLD_MS = 10_000

/** The newest overview. It stays while the server does not answer. */
export const overview = signal<Overview | undefined>(undefined)
/** When it came, as `Date.now()`. */
export const overviewAtMs = signal(0)
/** Why no newer one comes. */
export const overviewProblem = signal<Problem | undefined>(undefined)

/** The server that `meridian console` has given up for the present one. */
export const leftServer = signal<string | undefined>(undefined)

export const regionOf = (id: string): Region | undefined => overview.value?.regions.find(({ region }) => region === id)

/** Undefined for a region that reports nothing: its last counts would look healthy. */
export const presentCounts = ({ state, counts }: Region): Region['counts'] =>
  state === 'lost' || state === 'late' || counts === undefined || counts.ageMs > MAP_OLD_MS ? undefined : counts

function take(sent: { readonly overview?: Overview }): void {
  const before = overview.value
  const wasLost = before?.global?.reachable === false || overviewProblem.value !== undefined
  if (wasLost && before?.server !== sent.overview?.server) leftServer.value = before?.server
  overview.value = sent.overview
  overviewAtMs.value = Date.now()
  overviewProblem.value = undefined
}

/** Resolves when the stream ends or falls silent, or the tab is hidden: a browser has only six connections to a server. */
async function listen(): Promise<void> {
  const source = new EventSource(`${API_BASE}/v1/overview:watch`)
  const { promise, resolve } = Promise.withResolvers<void>()
  const end = (): void => resolve()
  let silence = setTimeout(end, SILENCE_MS)
  source.addEventListener('message', ({ data }: MessageEvent<string>) => {
    take(JSON.parse(data) as Schemas['WatchOverviewResponse'])
    clearTimeout(silence)
    silence = setTimeout(end, SILENCE_MS)
  })
  source.addEventListener('error', end)
  document.addEventListener('visibilitychange', end)
  await promise
  document.removeEventListener('visibilitychange', end)
  clearTimeout(silence)
  source.close()
}

/** An event source does not tell why it fails, so each round begins with plain calls. */
async function round(): Promise<void> {
  try {
    const signal = AbortSignal.timeout(SILENCE_MS / 2)
    const asked = answer(api.GET('/v1/overview', { signal }))
    // Screens choose their buttons by the identity, so it comes first. Somebody without a role needs it to sign out.
    await Promise.all([loadIdentity(signal), asked.catch(() => {})])
    take(await asked)
    if (!document.hidden) await listen()
  } catch (error) {
    overviewProblem.value = problemOf(error)
  }
  if (needsSignIn.value || overviewProblem.value?.isRefusal) return
  if (document.hidden) document.addEventListener('visibilitychange', followOverview, { once: true })
  else setTimeout(followOverview, RETRY_MS)
}

/** Keeps `overview` current for as long as the page lives. */
export const followOverview = (): void => void round()
