import type { Command } from 'commander'
import { EventServiceDefinition } from '@meridian/protocol'
import type { ClusterEvent } from '@meridian/protocol'
import { formatMs, isMeridianError, MeridianError, quoted } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { eventLine, eventLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const [LIMIT, PAGE_SIZE] = [20, 1000]
/** A server hears from the global tier every second or two. After this time, the reader is told that it does not, ms. */
const STALE_MS = 10_000
const AGAIN_MS = 1000

interface EventsOptions {
  readonly type?: readonly string[]
  readonly limit?: number
  readonly follow?: boolean
  readonly after?: string
}

export const TYPE_HELP = 'only this type, such as node.dead or "region.*" (repeat, or separate with commas)'
export const addTypes = (text: string, earlier: readonly string[] = []): string[] => [
  ...earlier,
  ...text.split(',').map((type) => type.trim()),
]

function parseLimit(text: string): number {
  if (/^\d{1,6}$/.test(text)) return Number(text)
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${quoted(text)} is no number of events: write a whole number below a million`,
  )
}

export function addEvents(program: Command): void {
  const command = program
    .command('events')
    .summary('Show failovers, dead nodes and other events, or follow them.')
    .description(
      'Shows the last events of all regions, the oldest first: lost regions, takeovers, new owners and leaders, dead nodes, ' +
        'and the ends of operations. With --follow it goes on until interrupted, and skips no event when it has to connect ' +
        'again. With --follow and --json it prints one event per line.',
    )
    .option('--type <type>', TYPE_HELP, addTypes)
    .option('--limit <n>', `how many past events to show (default: ${LIMIT})`, parseLimit)
    .option('--follow', 'also print new events as they happen')
    .option('--after <id>', 'with --follow: begin after this cursor or event; fails if later ones are no longer kept')
    .action(async (options: EventsOptions, self: Command) => showEvents(contextOf(self), options))
  withExamples(command, 'meridian events', 'meridian events --follow --type "region.*,node.dead" --json')
}

async function showEvents(context: CommandContext, options: EventsOptions): Promise<void> {
  const { terminal } = context
  const { type: types = [], limit = LIMIT, follow = false, after } = options
  if (after !== undefined && (after === '' || !follow || options.limit !== undefined))
    throw new MeridianError('INVALID_ARGUMENT', '--after needs the id of an event and --follow, and no --limit')
  await using connection = await connect(context, { need: 'nothing' })
  if (after !== undefined) return await followEvents(context, connection, types, after)
  const { events, lastEventId, ageMs } = await lastEvents(context, connection, types, limit)
  if (follow) {
    for (const event of events) printEvent(context, event, event === events.at(-1) ? lastEventId : event.id)
    return await followEvents(context, connection, types, lastEventId)
  }
  terminal.show(
    () => ({ events, lastEventId, ageMs }),
    () => eventLines(events, terminal.layout),
  )
  if (ageMs > STALE_MS) terminal.note(staleNote(ageMs))
}

async function lastEvents(context: CommandContext, { client }: Connection, types: readonly string[], limit: number) {
  const service = client.calls.of(EventServiceDefinition, callOptions(context))
  const pageSize = Math.max(1, Math.min(limit, PAGE_SIZE))
  const page = (pageToken: string) =>
    persistently(context, () => service.listEvents({ types: [...types], pageSize, pageToken }))
  const first = await page('')
  let { events, nextPageToken } = first
  while (events.length < limit && nextPageToken !== '') {
    const next = await page(nextPageToken)
    events = events.concat(next.events)
    nextPageToken = next.nextPageToken
  }
  return { ...first, events: events.slice(0, limit).toReversed() }
}

/** Ends only with an error: it asks the servers again for as long as none answers. */
async function followEvents(
  context: CommandContext,
  { client: { calls } }: Connection,
  types: readonly string[],
  after: string,
): Promise<never> {
  const { terminal, clock, signal } = context
  let lastEventId = after
  let trouble: 'stale' | 'away' | undefined
  const tell = (now: typeof trouble, note: string): void => {
    if (now !== trouble) terminal.note(note)
    trouble = now
  }
  const read = async (address: string): Promise<void> => {
    const [service, request] = [EventServiceDefinition, { types: [...types], lastEventId }]
    const messages = calls.pool.channel(address).stream(service, service.methods.streamEvents, request, { signal })
    for await (const { id, event, ageMs } of messages) {
      lastEventId = id
      if (ageMs > STALE_MS) tell('stale', staleNote(ageMs))
      else tell(undefined, 'following again')
      if (event !== undefined) printEvent(context, event, id)
    }
  }
  for (;;) {
    try {
      await calls.call({ signal }, read)
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error) || !['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'OVERLOADED'].includes(error.code)) throw error
      tell('away', `${error.message}; trying again, after event ${lastEventId}`)
    }
    await clock.sleep(AGAIN_MS, signal)
  }
}

function printEvent({ terminal }: CommandContext, event: ClusterEvent, cursor: string): void {
  if (terminal.json) terminal.documentLine({ ...event, cursor })
  else terminal.print(eventLine(event))
}

const staleNote = (ageMs: number): string =>
  `this server has not heard from the global tier or its own store for ${formatMs(ageMs)}; for newer events ask another region with --region`
