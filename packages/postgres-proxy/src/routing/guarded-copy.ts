// Keeps COPY FROM from storing rows in a region that must not have them. `admit.ts` has `guardedCopy` sent in place of the
// client's Query. "Copy" here is the SQL command, not a replica. The fence is the trigger in each database that refuses writes
// to tenants that the database does not own.

import { quoteName } from '@meridian/postgres'
import type { KeyType } from '@meridian/topology'
import type { MessageReader } from '../wire/message-reader.ts'
import { asBytes, CLIENT, message, SERVER } from '../wire/messages.ts'

/** The setting with the tenant of a skipped row, as an array, which can hold an empty text. */
const SKIPPED = `'meridian.skipped'`
/** The schema of 0.8.0 lacks the function. */
const HUSH = `do $$ begin if pg_catalog.to_regproc('meridian.hush') is not null then perform meridian.hush(); end if; end $$;`
/** What may follow a statement: its semicolon, and then further ones and comments. It is searched in the last characters. */
const TAIL = { pattern: /;(?:[\s;]|--[^\n]*(?:\n|$)|\/\*(?:[^*]|\*(?!\/))*\*\/)*$/, characters: 4096 }

/**
 * Returns a Query that runs a COPY FROM STDIN without the rows of tenants that the database does not own, and then fails if
 * there were any. Any error inside the COPY would put its line into the server's log, unless a superuser has allowed
 * `meridian.hush` to prevent that.
 */
export function guardedCopy(sql: string, tenantColumn: string, type: KeyType): Buffer {
  const tenant = asBytes(quoteName(tenantColumn))
  const skip = `pg_catalog.set_config(${SKIPPED}, array[${tenant}]::pg_catalog.text, true) is null`
  // `meridian.admit` raises the fence's own error. If the tenant has just moved here, it returns instead, and `meridian.refuse`
  // asks the client to retry.
  const refusal = `meridian.refuse('NOT_LEADER', meridian.admit((skipped::${type}[])[1])::pg_catalog.text)`
  const copy = sql.slice(0, -TAIL.characters) + sql.slice(-TAIL.characters).replace(TAIL.pattern, '')
  // A row without a tenant is global, so every region may store it. The line break ends a `--` comment with which the client's text may end.
  return message(
    CLIENT.query,
    `${HUSH}${copy}\nwhere case when ${tenant} is null or meridian.owns(${tenant}) then true else ${skip} end;
    select ${refusal} from pg_catalog.current_setting(${SKIPPED}, true) skipped where skipped <> ''`,
  )
}

/** Turns the responses to a {@link guardedCopy} into those of a single COPY. */
export class GuardedAnswers {
  /** After the COPY has ended, this is its CommandComplete, which waits for the check. */
  #state: 'sent' | 'copying' | Buffer | undefined

  /** Call it when the Query is sent. No earlier statement may still fail. */
  expect(): void {
    this.#state = 'sent'
  }

  /** Called for each message of the database. `own` means that it is to be dropped. */
  take(reader: MessageReader): 'own' | 'incomplete' | undefined {
    const [state, { type }] = [this.#state, reader]
    if (state === undefined) return undefined
    if (type === SERVER.error) this.#state = undefined
    if (type === SERVER.copyIn) this.#state = 'copying'
    if (state === 'sent') return type === SERVER.commandComplete ? 'own' : undefined
    if (type === SERVER.rowDescription) return 'own'
    if (type !== SERVER.commandComplete) return undefined
    if (state !== 'copying') {
      reader.replace(state)
      this.#state = undefined
      return undefined
    }
    const whole = reader.peek(reader.size)
    if (whole === undefined) return 'incomplete'
    this.#state = Buffer.from(whole)
    return 'own'
  }
}
