import { fromStoredSubject, toStoredSubject } from '@meridian/protocol'
import type { Permission } from '@meridian/protocol'
import {
  absentAs,
  flag,
  integer,
  invalidField,
  list,
  MeridianError,
  object,
  optional,
  RecordCodec,
  text,
} from '@meridian/topology'
import type { Field } from '@meridian/topology'

/** A permission, in which `*` may stand for every resource or every action: `node:*`. */
export type Pattern = `${string}:${string}`

/**
 * Who can have roles:
 * - `client:NAME`: the client certificate with this name;
 * - `user:NAME`: the person with this name in the tokens of the issuer;
 * - `group:NAME`: everybody whose token names this group.
 */
export type Subject = `${'client' | 'user' | 'group'}:${string}`

export interface Grant {
  readonly subject: Subject
  readonly roles: readonly string[]
}

export interface WorldRole {
  readonly name: string
  readonly permissions: readonly Pattern[]
}

/** An issuer of OpenID Connect, whose tokens say who somebody is. */
export interface Issuer {
  readonly url: string
  /** Tokens count only if they are for this client. */
  readonly clientId: string
  /** The claim with the name of a person. */
  readonly nameClaim: string
  /** The claim with the groups of a person. Absent or empty: `groups`. */
  readonly groupsClaim?: string
  /** An address counts without `email_verified`. */
  readonly trustsAddresses?: boolean
  /** Its public keys when they were last fetched: a JWK set in JSON. */
  readonly keys: string
}

/** An operation that one person asked for, and another one has to approve. */
export interface Proposal {
  readonly id: string
  readonly by: string
  /** In words: "fail over us-east". */
  readonly what: string
  /** What the second person needs too. */
  readonly permission: Permission
  readonly atMs: number
  readonly approvedBy?: string
}

/** A person's consent that every region stores the global rows or claims of these tables and indexes. */
interface Allowance {
  readonly keyspace: string
  /** Of the keyspace's first range then, in decimal. A later keyspace of the same name inherits no consent. */
  readonly generation: string
  readonly names: readonly string[]
  readonly by: string
  readonly wallMs: number
}

/**
 * Who may do what. It is one record, so each change compares all of it: nobody can take the last security officer away
 * while another change runs.
 */
export interface AccessRecord {
  readonly grants: readonly Grant[]
  /** Those that this world has beside the built-in ones. */
  readonly roles: readonly WorldRole[]
  readonly issuer?: Issuer
  readonly proposals?: readonly Proposal[]
  /** Whether operations that can do much harm need two persons. */
  readonly secondPerson: boolean
  /** Regions whose servers may write only their own records of G. Absent: there never was one. */
  readonly confined?: readonly string[]
  readonly allowances?: readonly Allowance[]
}

export const ACCESS_KEY = '/access'

/** Bounds the record to about half of what etcd accepts. */
export const GRANTS_MAX = 2000
export const ROLES_MAX = 100
export const PERMISSIONS_MAX = 100

/** No control or invisible characters, and no space at an end. Names of certificates are ASCII. */
const SUBJECT = /^(client:[\x21-\x7e]+|(user|group):(?!\s)[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+(?<!\s))$/u
const STORED_SUBJECT = /^\w+:.{1,200}$/
const ROLE = /^[a-z][a-z0-9-]{0,31}$/
const PATTERN = /^([a-z][a-z-]{0,31}|\*):([a-z][a-z-]{0,31}|\*)$/

export function parseSubject(subject: string): Subject {
  if (SUBJECT.test(subject)) {
    if (STORED_SUBJECT.test(toStoredSubject(subject))) return subject as Subject
    throw new MeridianError(
      'INVALID_ARGUMENT',
      'this name cannot have roles: the limit is 200 characters, and a space or a character outside ASCII counts as 6',
    )
  }
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(subject)} cannot have roles: write client:NAME for a client certificate, user:NAME for a person ` +
      'or group:NAME for a group of the issuer',
  )
}

export function parseRoleName(role: string): string {
  if (ROLE.test(role)) return role
  throw invalidField(
    'name',
    `${JSON.stringify(role)} is no role name: lower-case letters, digits and "-", a letter first, at most 32 characters`,
  )
}

export function parsePattern(text: string): Pattern {
  if (PATTERN.test(text)) return text as Pattern
  throw invalidField(
    'permissions',
    `${JSON.stringify(text)} is no permission: write RESOURCE:ACTION, such as range:transfer or node:*`,
  )
}

const grant: Field<Grant> = {
  ...object<Grant>({ subject: text((stored) => parseSubject(fromStoredSubject(stored))), roles: list(text()) }),
  write: (value) => ({ ...value, subject: toStoredSubject(value.subject) }),
}

const worldRole = object<WorldRole>({ name: text(), permissions: list(text(parsePattern)) })

const issuer = object<Issuer>({
  url: text(),
  clientId: text(),
  nameClaim: text(),
  groupsClaim: optional(text()),
  trustsAddresses: optional(flag),
  keys: text(),
})

const proposal = object<Proposal>({
  id: text(),
  by: text(),
  what: text(),
  permission: text(),
  atMs: integer(),
  approvedBy: optional(text()),
})

const accesses = new RecordCodec<AccessRecord>('access', {
  grants: list(grant),
  roles: list(worldRole),
  issuer: optional(issuer),
  proposals: optional(list(proposal)),
  secondPerson: absentAs(true, flag),
  confined: optional(list(text())),
  allowances: optional(
    list(
      object<Allowance>({
        keyspace: text(),
        generation: text(),
        names: list(text()),
        by: text(),
        wallMs: integer(),
      }),
    ),
  ),
})

export const encodeAccess = (record: AccessRecord): Uint8Array => accesses.encode(record)
/** @throws Error on bytes that this version cannot read */
export const decodeAccess = (bytes: Uint8Array): AccessRecord => accesses.decode(bytes)
