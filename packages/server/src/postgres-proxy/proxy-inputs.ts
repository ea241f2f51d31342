import { dirname, join } from 'node:path'
import { replaceFile } from '@meridian/deploy'
import type { ProxyPlace } from '@meridian/deploy'
import { readFileUpTo, silentLogger, systemClock, unlessAborted } from '@meridian/loop'
import type { DutyReport, Logger, SideDuty } from '@meridian/loop'
import { findInstallation, tooOld, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { Users } from '@meridian/postgres-proxy'
import type { ServedKeyspace } from '@meridian/postgres-proxy'
import { codeOf, keyspaceName, MeridianError, messageOf, typedText } from '@meridian/topology'
import { z } from 'zod'

const READ_EVERY_MS = 5000
/** Until the first success, ms. */
const RETRY_MS = 500
const ASK_MS_MAX = 5000
const USERS_BYTES_MAX = 16 * 1024 * 1024
const KEYSPACE_FILE = 'keyspace.json'
const stored = z.object({
  keyspace: z.string(),
  keyType: z.enum(['bigint', 'uuid', 'text']),
  setting: z.string().optional(),
})

/** What is made of files that may be replaced while the proxy runs. If they cannot be used, the last value stays. */
class Reread<T> {
  readonly #first = Promise.withResolvers<T>()
  #value: T | undefined
  readonly #read: () => Promise<readonly Buffer[]>
  readonly #make: (contents: readonly Buffer[]) => T
  #contents: readonly Buffer[] = []

  constructor(read: () => Promise<readonly Buffer[]>, make: (contents: readonly Buffer[]) => T) {
    this.#read = read
    this.#make = make
  }

  /** Waits until the files were usable once. @returns a function for the present value */
  async ready(signal: AbortSignal): Promise<() => T> {
    const first = await unlessAborted(this.#first.promise, signal)
    return () => this.#value ?? first
  }

  readonly run: SideDuty = async (signal, report) => {
    for (;;) {
      try {
        const contents = await this.#read()
        if (contents.some((bytes, at) => this.#contents[at]?.equals(bytes) !== true))
          this.#first.resolve((this.#value = this.#make(contents)))
        this.#contents = contents
        report.worked()
      } catch (error) {
        report.failed(error)
      }
      await systemClock.sleep(this.#value === undefined ? RETRY_MS : READ_EVERY_MS, signal)
    }
  }
}

/** @throws MeridianError CONFIG_INVALID if the configuration does not say where it is */
export function usersOf({ id, usersFile }: ProxyPlace, { passwordFile }: DatabaseAddress): Reread<Users> {
  const file = usersFile ?? (passwordFile === undefined ? undefined : join(dirname(passwordFile), 'users'))
  if (file === undefined) throw new MeridianError('CONFIG_INVALID', `the proxy ${id} needs a usersFile`)
  return new Reread(
    async () => [await readFileUpTo(file, USERS_BYTES_MAX)],
    ([bytes = Buffer.of()]) => new Users(typedText(bytes, file), file),
  )
}

/**
 * Waits until the database has a fence, and tells its keyspace. While the database is down, the last answer counts: the
 * tenants of other regions must stay reachable.
 *
 * @throws the reason of `signal`
 */
export async function learnKeyspace(
  address: DatabaseAddress,
  dataDir: string,
  report: DutyReport,
  signal: AbortSignal,
  log: Logger = silentLogger,
): Promise<ServedKeyspace> {
  const file = join(dataDir, KEYSPACE_FILE)
  const ask = async (): Promise<z.infer<typeof stored>> => {
    const limits = { connectTimeoutMs: ASK_MS_MAX, statementTimeoutMs: ASK_MS_MAX }
    const found = await withDatabase(address, findInstallation, limits).catch(async (error: unknown) => {
      const last = await readFileUpTo(file)
        .then((bytes) => stored.parse(JSON.parse(String(bytes))))
        .catch(() => undefined)
      if (last === undefined || codeOf(error) === 'VERSION_MISMATCH') throw error
      return last
    })
    if (found === undefined)
      throw new MeridianError('UNAVAILABLE', 'the database has no fence; run: meridian postgres install')
    if ('isTooOld' in found) throw tooOld()
    return stored.parse(found)
  }
  let logged: string | undefined
  for (;;) {
    try {
      const found = await unlessAborted(ask(), signal)
      // It is only a copy, so a full disk does not stop the start.
      await replaceFile(file, JSON.stringify(found)).catch(() => {})
      return {
        name: keyspaceName(found.keyspace),
        keyType: found.keyType,
        database: address.database,
        setting: found.setting,
      }
    } catch (error) {
      signal.throwIfAborted()
      report.failed(error)
      const reason = messageOf(error)
      if (reason !== logged) log.warn({ reason }, 'the port stays closed until the keyspace is known')
      logged = reason
    }
    await systemClock.sleep(RETRY_MS, signal)
  }
}
