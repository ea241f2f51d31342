import { checkUrlText, decoded, refuseUrl } from '../address.ts'

// Splits a connection string of libpq into its parameters. The package pg-connection-string reads neither several hosts nor
// the keyword/value form.

const URI = /^postgres(?:ql)?:\/\/(?:([^@/?]*)@)?([^@/?]*)(?:\/([^?]*))?(?:\?(.*))?$/
/** libpq takes any other text without `=` for a name too. But one with these characters is more likely a mistyped URL. */
const DATABASE_NAME = /^[^=:/@]+$/
const KEYWORD = /\s*(\w+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|(?!')((?:\\.|[^\s\\])*))\s*/gy

/**
 * Reads `postgres://app@db/shop?sslmode=require`, `host=db dbname=shop`, or only `shop`. Every part is optional.
 *
 * @throws MeridianError INVALID_ARGUMENT. No message repeats a value, which may be a password.
 */
export function parseConnectionString(text: string): Map<string, string> {
  checkUrlText(text)
  if (DATABASE_NAME.test(text)) return new Map([['dbname', text]])
  const uri = URI.exec(text)
  const parameters = new Map(uri === null ? keywordPairs(text) : uriPairs(uri))
  if (parameters.has('password')) refuseUrl('has a password. Put it into ~/.pgpass, or set PGPASSWORD')
  return parameters
}

function uriPairs([, user = '', hostList = '', dbname = '', query = '']: RegExpExecArray): [string, string][] {
  const places = hostList
    .split(',')
    .map((place) => /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d*))?$/.exec(place) ?? refuseUrl('needs HOST or HOST:PORT'))
  const host = places.map(([, bracketed, plain]) => bracketed ?? plain).join()
  const port = places.map((place) => place[3]).join()
  const parts = Object.entries({ user, host, port, dbname }).filter(([, text]) => text !== '')
  const pairs = query
    .split('&')
    .filter((pair) => pair !== '')
    // libpq accepts this spelling of JDBC.
    .map((pair) => (pair === 'ssl=true' ? 'sslmode=require' : pair).split(/=(.*)/s))
  return [...parts, ...pairs].map(([name = '', text]) => [
    decoded(name),
    decoded(text ?? refuseUrl('has a parameter without a value. Write NAME=VALUE')),
  ])
}

function keywordPairs(text: string): [string, string][] {
  const pairs = [...text.matchAll(KEYWORD)]
  if (pairs.length === 0 || pairs.map(([whole]) => whole).join('') !== text)
    refuseUrl('must have the form postgres://USER@HOST:PORT/DATABASE')
  return pairs.map(([, name = '', quoted, plain = '']) => [name, (quoted ?? plain).replaceAll(/\\(.)/g, '$1')])
}
