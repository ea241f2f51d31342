import { randomBytes } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { ScalarType } from '@bufbuild/protobuf'
import type { DescField } from '@bufbuild/protobuf'
import { asIntegerKey, isShortNumber, messageOf, operationId } from '@meridian/topology'
import { badField, fromJson, unknownField } from './json.ts'
import type { Fields } from './json.ts'
import type { ApiMethod } from './methods.ts'
import { pageOf, pageRequest } from './paging.ts'
import type { Page } from './paging.ts'
import { gatewayParameters, hasDryRun, queryFields, typed, WAIT_MS_MAX } from './parameters.ts'
import type { QueryField } from './parameters.ts'
import { readBody } from './read-body.ts'

export interface ApiRequest {
  /** As the handler takes it. */
  readonly message: Fields
  readonly validateOnly: boolean
  readonly page: Page | undefined
  readonly waitMs: number
  readonly hasIfMatch: boolean
}

/** @param variables of the path, decoded. @throws MeridianError that names the field */
export type ReadRequest = (incoming: IncomingMessage, variables: readonly string[]) => Promise<ApiRequest>

/** Puts a request together from path, query, headers and body. What is said in two places must be the same in both. */
export function requestReader(method: ApiMethod, hasIntegerKeys: (keyspace: string) => boolean): ReadRequest {
  const inQuery = new Map(queryFields(method).map((each) => [each.jsonName, each]))
  const own: readonly string[] = gatewayParameters(method)
  const known = [...inQuery.keys(), ...own].map((jsonName) => ({ jsonName }))
  return async (incoming, variables) => {
    const json = await readBody(incoming, method.hasBody)
    const query = queryOf(incoming.url ?? '')
    for (const [name, texts] of query) {
      const found = inQuery.get(name)
      if (found === undefined && !own.includes(name) && (name !== 'validateOnly' || method.verb === 'GET'))
        throw unknownField(name, known)
      if (texts.length > 1 && found?.field.fieldKind !== 'list') throw badField(name, 'is given more than once')
      if (found !== undefined) setQueryField(json, found, texts)
    }
    const parameter = (name: string): string | undefined => (own.includes(name) ? query.get(name)?.[0] : undefined)
    for (const [at, field] of method.variables.entries())
      agree(json, field, typed(field, variables[at] ?? ''), 'the path')
    const validateOnly = readDryRun(method, json, query.get('validateOnly')?.[0])
    const hasIfMatch = readHeaders(method, json, incoming)
    // An optional dry run is newer than its method. An older server ignores it, but refuses a call without an operation id.
    if (validateOnly && method.dryRun?.proto.proto3Optional === true && typeof json['operation'] === 'string')
      delete json['operation']
    const size = whole('pageSize', parameter('pageSize') ?? '0', 0, 2 ** 31 - 1)
    const page = method.list && pageOf(method, size, parameter('pageToken') ?? '')
    const waitMs = whole('waitMs', parameter('waitMs') ?? '0', 0, WAIT_MS_MAX)
    const { keyspace } = json
    const message = fromJson(method.desc.input, page ? { ...json, ...pageRequest(method, page) } : json, (key) =>
      isShortNumber(key) && typeof keyspace === 'string' && hasIntegerKeys(keyspace) ? asIntegerKey(key) : key,
    )
    return { message, validateOnly, page, waitMs, hasIfMatch }
  }
}

export function whole(name: string, text: string, min: number, max: number): number {
  const number = /^[0-9]{1,10}$/.test(text) ? Number(text) : -1
  if (number < min || number > max) throw badField(name, `must be an integer from ${min} to ${max}`)
  return number
}

/** Not `URLSearchParams`: it would take a wrong escape for another key. */
function queryOf(url: string): ReadonlyMap<string, readonly string[]> {
  const query = new Map<string, string[]>()
  const start = url.indexOf('?')
  for (const pair of start < 0 ? [] : url.slice(start + 1).split('&')) {
    if (pair === '') continue
    const [written = '', value = ''] = pair.replaceAll('+', ' ').split(/=(.*)/s)
    const name = decoded(written, written)
    query.set(name, [...(query.get(name) ?? []), decoded(value, name)])
  }
  return query
}

export function decoded(text: string, field: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw badField(field, 'has a wrong %-escape: write % as %25, and a byte of a key as %5CxNN')
  }
}

function setQueryField(json: Fields, { outer, field }: QueryField, texts: readonly string[]): void {
  const holder = outer.reduce((each, { jsonName }) => (each[jsonName] ??= {}) as Fields, json)
  const values = texts.map((text) => typed(field, text))
  holder[field.jsonName] = field.fieldKind === 'list' ? values : values[0]
}

function agree(json: Fields, { jsonName }: DescField, value: unknown, source: string): void {
  const given = json[jsonName]
  const textOf = (each: unknown): string => (typeof each === 'string' ? each : JSON.stringify(each))
  if (given === undefined) json[jsonName] = value
  else if (textOf(given) !== textOf(value)) throw badField(jsonName, `differs from ${source}: leave it out`)
}

/** `validateOnly` may be in the query or in the body, whatever the method calls its dry run. */
function readDryRun(method: ApiMethod, json: Fields, text: string | undefined): boolean {
  const inQuery = text === undefined ? undefined : typed({ scalar: ScalarType.BOOL }, text)
  const said = [inQuery, json['validateOnly']].filter((each) => each !== undefined)
  delete json['validateOnly']
  if (said.some((each) => typeof each !== 'boolean')) throw badField('validateOnly', 'must be true or false')
  const isDry = said.includes(true)
  if (isDry && !hasDryRun(method))
    throw badField('validateOnly', `is not possible: ${method.desc.name} has no dry run. Nothing was changed`)
  if (method.dryRun === undefined) return isDry
  // Whichever place asks for a dry run wins.
  const { jsonName } = method.dryRun
  if (isDry && (json[jsonName] === undefined || json[jsonName] === false)) json[jsonName] = true
  return json[jsonName] === true
}

/** @returns whether there is a condition */
function readHeaders(method: ApiMethod, json: Fields, { headers }: IncomingMessage): boolean {
  const [key, lastId, match = '*'] = [headers['idempotency-key'], headers['last-event-id'], headers['if-match']]
  if (method.operationId !== undefined) {
    const { jsonName } = method.operationId
    if (json[jsonName] === '') delete json[jsonName]
    if (typeof key === 'string') agree(json, method.operationId, idempotencyKey(key), 'Idempotency-Key')
    if (!Object.hasOwn(json, jsonName)) json[jsonName] = `http-${randomBytes(12).toString('hex')}`
  }
  // A browser that connects again sends the header, with the query of its first request.
  if (method.lastEventId !== undefined && typeof lastId === 'string' && lastId !== '')
    json[method.lastEventId.jsonName] = typed(method.lastEventId, lastId)
  if (match === '*' || method.verb === 'GET') return false
  if (method.expected === undefined)
    throw badField('If-Match', `is not possible: ${method.desc.name} has no such condition`)
  // To the handlers, 0 means that there is no condition.
  const [, version] = /^"?([1-9][0-9]{0,18})"?$/.exec(match) ?? []
  if (version === undefined) throw badField('If-Match', 'must be one ETag of this API above 0, such as "7"')
  agree(json, method.expected, version, 'If-Match')
  return true
}

function idempotencyKey(header: string): string {
  try {
    return operationId(header.replace(/^"(.*)"$/, '$1'))
  } catch (error) {
    throw badField('Idempotency-Key', messageOf(error))
  }
}
