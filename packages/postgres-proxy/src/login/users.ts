// Who may log in to the proxy, which then logs in to the databases as that user. The roles of the home decide, and the users
// file fills in the secrets that the home does not show. An entry with a SCRAM secret works only if every database stores the
// same secret; an entry with a password works with any salt.

import { createHmac, randomBytes } from 'node:crypto'
import type { HomeLogin } from '@meridian/postgres/roles'
import { linesOf, MeridianError } from '@meridian/topology'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { PasswordsDiffer } from './refusals.ts'
import { deriveKeys, isSameSalting, parseSecret } from './scram.ts'
import type { Keys, Salting, Secret } from './scram.ts'

/** PostgreSQL's default number of SCRAM iterations. */
const ITERATIONS = 4096
/** Keys kept for one password: one for the proxy, and one for each database. */
const SALTINGS_MAX = 64
/** PgBouncer ignores what follows the second field. */
const LINE = /^\s*"((?:[^"]|"")+)"\s+"((?:[^"]|"")*)"(?:[\s;#]|$)/
const SALT_KEY = randomBytes(32)

export interface User {
  /** What the login of a client is checked against. */
  secret(): Promise<Secret>
  /**
   * The keys for a database that asks with `salting`.
   *
   * @param proven what the login of the client has revealed
   * @throws SqlError if they cannot be known
   */
  keysFor(salting: Salting, proven: Keys): Promise<Keys>
}

/**
 * The secret of each user: `pg_authid.rolpassword`, or the password.
 *
 * @param text lines `"name" "secret"`, as in the auth_file of PgBouncer
 * @throws MeridianError CONFIG_INVALID; it names a line, and never quotes it
 */
export const loginsIn = (text: string, file: string): Map<string, string> =>
  new Map([...entriesIn(text, file)].filter(([, value]) => value !== ''))

/** As {@link loginsIn}, with the users whose password is empty. They cannot log in. */
function entriesIn(text: string, file: string): Map<string, string> {
  const logins = new Map<string, string>()
  for (const [index, line] of linesOf(text).entries()) {
    if (/^\s*([#;]|$)/.test(line)) continue
    const refuse = (why: string) => new MeridianError('CONFIG_INVALID', `${file}, line ${index + 1}: ${why}`)
    if (line.includes('\0')) throw refuse('the file has another encoding; save it as UTF-8')
    const [name, value] = (LINE.exec(line) ?? []).slice(1).map((part) => part.replaceAll('""', '"'))
    if (name === undefined || value === undefined) throw refuse('write "name" "secret", both in double quotes')
    if (value === '' && logins.has(name)) continue
    if (logins.get(name)) throw refuse('an earlier line has the same user; remove one of them')
    if (/^md5[\da-f]{32}$/.test(value))
      throw refuse('this is an MD5 hash; set the password again with password_encryption = scram-sha-256')
    if (parseSecret(value) === undefined && value.startsWith('SCRAM-SHA-256$'))
      throw refuse('the SCRAM secret is incomplete; copy it again from pg_authid.rolpassword')
    logins.set(name, value)
  }
  return logins
}

/** Who may log in. */
export class Users {
  #users = new Map<string, User>()
  #entries: ReadonlyMap<string, string>
  #atHome: (name: string) => HomeLogin | undefined = () => undefined

  /** @throws MeridianError as {@link loginsIn} */
  constructor(text: string, file: string) {
    this.#entries = entriesIn(text, file)
    for (const [name, value] of this.#entries) {
      if (value === '') continue
      const secret = parseSecret(value)
      this.#users.set(name, secret === undefined ? withPassword(name, value) : withSecret(name, secret))
    }
  }

  get size(): number {
    return this.#users.size
  }

  /** Returns these users, overruled by what the home says of each role. */
  following(atHome: (name: string) => HomeLogin | undefined): Users {
    const users = new Users('', '')
    users.#users = this.#users
    users.#entries = this.#entries
    users.#atHome = atHome
    return users
  }

  /** Whether the user has a secret. */
  has(name: string): boolean {
    return this.#known(name) !== undefined
  }

  /** @throws SqlError if the home has locked or dropped the role, or its password has expired */
  assertUnlocked(name: string): void {
    const login = this.#atHome(name)
    if (login === undefined || (!login.isLocked && Date.now() < login.validUntilMs)) return
    throw new SqlError(
      SQLSTATE.loginRefused,
      `role ${JSON.stringify(name)} is not permitted to log in`,
      'At the home, it has NOLOGIN, or its VALID UNTIL has passed.',
    )
  }

  /** An unknown user has a secret that no password matches, so that a login does not tell who exists. */
  find(name: string): User {
    return (
      this.#known(name) ??
      withSecret(name, { ...saltingOf(name), storedKey: randomBytes(32), serverKey: randomBytes(32) })
    )
  }

  #known(name: string): User | undefined {
    const [login, entry, listed] = [this.#atHome(name), this.#entries.get(name), this.#users.get(name)]
    if (entry === '' || login?.secret === null) return undefined
    const byPassword = parseSecret(entry ?? '') === undefined ? listed : undefined
    const secret = parseSecret(login?.secret ?? '')
    if (secret === undefined) return login?.hasUnknownPassword === true ? byPassword : listed
    return {
      secret: () => Promise.resolve(secret),
      keysFor: async (salting, proven) => {
        if (isSameSalting(salting, proven)) return proven
        // The file's password no longer admits a client, but still opens a database that has another salt.
        if (byPassword !== undefined) return byPassword.keysFor(salting, proven)
        if (this.#atHome(name)?.secret === login?.secret) throw new PasswordsDiffer(name)
        throw new SqlError(
          SQLSTATE.wrongPassword,
          `the password of user ${JSON.stringify(name)} has changed`,
          'Connect again with the new password.',
        )
      },
    }
  }
}

const saltingOf = (name: string): Salting => ({
  salt: createHmac('sha256', SALT_KEY).update(name).digest().subarray(0, 16),
  iterations: ITERATIONS,
})

function withSecret(name: string, secret: Secret): User {
  return {
    secret: () => Promise.resolve(secret),
    async keysFor(salting, proven) {
      if (isSameSalting(salting, proven)) return proven
      throw new SqlError(
        SQLSTATE.loginRefused,
        `the database does not have the SCRAM secret that the proxy has for user ${JSON.stringify(name)}`,
        'If the password has just changed, connect again with the new one. Otherwise see: meridian postgres roles',
      )
    },
  }
}

function withPassword(name: string, password: string): User {
  const derived = new Map<string, Promise<Keys>>()
  const keysFor = (salting: Salting): Promise<Keys> => {
    const id = `${salting.iterations}:${salting.salt.toString('base64')}`
    if (derived.size > SALTINGS_MAX) derived.clear()
    const keys = derived.get(id) ?? deriveKeys(password, salting)
    derived.set(id, keys)
    return keys
  }
  return { secret: () => keysFor(saltingOf(name)), keysFor }
}
