import { value } from './connection.ts'
import type { Database } from './connection.ts'

const bitsOf = (hex: string): string => `('x' || ${hex})::bit(128)`

/**
 * Returns an SQL expression for a secret UUID that is valid until the running transaction ends. A server may log the text and the
 * parameters of any statement, but never its result. So the server makes a random pad, and gets the secret only XORed with that.
 */
export async function maskedUuidSql(db: Database, secret: string): Promise<string> {
  const random = `left(encode(sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())), 'hex'), 32)`
  const pad = await value<string>(db, `select set_config('meridian.pad', ${random}, true)`)
  const masked = (BigInt(`0x${secret.replaceAll('-', '')}`) ^ BigInt(`0x${pad}`)).toString(16).padStart(32, '0')
  const bits = `${bitsOf(`'${masked}'`)} # ${bitsOf(`current_setting('meridian.pad')`)}`
  return `(select encode(substr(varbit_send(${bits}), 5), 'hex')::uuid)`
}
