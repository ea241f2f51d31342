// Spares a session that often changes its database the cost of reading its state (settings and prepared statements) each time.
// A session without a tenant goes to another region for each write there, and comes back, and its state must follow it. Reading
// and restoring that both ways would cost about a hundred statements, and a round trip.
//
// So the proxy remembers the state that it has last restored, in `upstream.known`. The session shows each message to
// `checkRequest` or `checkResponse`, which forget that state unless the message is proven to leave it unchanged.

import { systemClock } from '@meridian/loop'
import { FIRST_USER_OID } from '../oids/type-lists.ts'
import { OWN_STATEMENT } from '../server-connection.ts'
import { SHORT_BYTES_MAX } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT, Fields, SERVER } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'
import type { PermitOptions } from './permit.ts'
import { hasSetting } from './session-state.ts'
import type { SessionState } from './session-state.ts'

/** Matches a statement from which the client may learn the OID of a type that the proxy has not listed yet. */
const MAY_SHOW_TYPES = /pg_type|regtype|pg_attribute|pg_enum|pg_range|pg_proc/i

/** The state that a session has in its present database. */
export interface KnownState {
  readonly state: SessionState
  /** The proxy's copy of the schema, by which the session's statements were analyzed. */
  readonly catalogJson: string | undefined
  /** Whether a statement has run since the last DISCARD SEQUENCES, so that `currval()` may have a value. */
  mayHaveIds: boolean
}

/** Whether the schema is still the one under which the session's statements were found to change nothing. */
export function hasSameSchema(known: KnownState, address: string, { destinations, login }: PermitOptions): boolean {
  // `typeLists` has the OIDs of each database's user-defined types. `reading` is the database in which this region's sessions
  // without a tenant run, whose polls give the fingerprint.
  const { catalog, typeLists } = destinations
  if (known.catalogJson !== catalog.json || !typeLists.isCurrent(address)) return false
  const { address: reading = address } = destinations.reading
  const fingerprint = destinations.watch(reading, login).copy.fingerprint(systemClock.nowMs())
  // The fingerprint changes with the schema. It proves nothing if it was read before a session last changed a function.
  if (fingerprint === undefined || fingerprint.atMs < catalog.doubtedAtMs) return false
  return catalog.isFresh(fingerprint, reading, login)
}

/**
 * Forgets the known state, unless a message that goes to the database leaves it unchanged.
 *
 * @param start as much of the message as has arrived
 */
export function checkRequest(session: SessionContext, start: Buffer): void {
  const { upstream, watch } = session
  const [{ known }, [type]] = [upstream, start]
  if (known === undefined) return
  if (type === CLIENT.query || type === CLIENT.bind) {
    known.mayHaveIds = true
    if (watch.statement === undefined || !keepsState(session, known.state, watch.statement, start))
      upstream.known = undefined
  } else if (type === CLIENT.functionCall || changesNamedStatement(start)) upstream.known = undefined
}

/**
 * Whether a message prepares or closes a named statement of the client. A Close names a statement with `S`, a portal with `P`.
 */
function changesNamedStatement(whole: Buffer): boolean {
  const [type] = whole
  if (type !== CLIENT.parse && type !== CLIENT.close) return false
  const target = new Fields(whole).string()
  if (type === CLIENT.close && !target.startsWith('S')) return false
  const name = type === CLIENT.close ? target.slice(1) : target
  return name !== '' && name !== OWN_STATEMENT
}

/** Whether the analysis of a statement proves that nothing of it outlasts the transaction in the session's state. */
function keepsState(session: SessionContext, state: SessionState, statement: Statement, start: Buffer): boolean {
  const analysis = session.destinations.catalog.analyze(statement, session.server)?.analysis
  // `keepsSession` allows two exceptions: the values of `currval()`, which `mayHaveIds` tracks, and the custom settings below.
  // `shape` is the text without its literals.
  if (analysis?.keepsSession !== true || MAY_SHOW_TYPES.test(analysis.shape)) return false
  if (analysis.changesSettings !== true) return true
  // The first SET LOCAL of a custom setting defines it for the whole session. So the statement must not mention a custom
  // setting that the session may use (`watch.settings`), and that the state lacks. The name may be a parameter of the Bind, so
  // the message is searched too. One that is too long to search counts as a change.
  const undefinedNames = session.watch.settings.filter((name) => !hasSetting(state, name))
  const { sql = '' } = statement
  if (Math.max(sql.length, session.client.reader.size) > SHORT_BYTES_MAX) return false
  const text = `${sql} ${start.toString('latin1')}`.replaceAll('"', '').toLowerCase()
  return !undefinedNames.some((name) => text.includes(name))
}

/**
 * Forgets the known state if the database's current message describes a type that the proxy has not listed. The OIDs of
 * user-defined types differ between databases, and the proxy translates them by such lists. Without a known state, the
 * session's next change of database lists the types again, so that the client keeps the OID that it has seen.
 */
export function checkResponse({ upstream, server, destinations }: SessionContext): void {
  const { reader } = server.peer
  if (upstream.known === undefined) return
  if (reader.type !== SERVER.rowDescription && reader.type !== SERVER.parameterDescription) return
  const [whole, listed] = [reader.peek(reader.size), destinations.typeLists.of(server.address)]
  if (whole === undefined || typesIn(whole).some((oid) => oid >= FIRST_USER_OID && listed?.has(oid) !== true))
    upstream.known = undefined
}

/** Returns the OIDs of the types in a RowDescription or a ParameterDescription. */
function typesIn(description: Buffer): number[] {
  const fields = new Fields(description)
  return Array.from({ length: fields.int16() }, () => {
    if (description[0] === SERVER.parameterDescription) return fields.int32() >>> 0
    // A column's name is followed by its table (4 bytes), number (2), type (4), size (2), modifier (4) and format (2).
    fields.string()
    return fields.bytes(18).readUInt32BE(6)
  })
}
