import type { DescField } from '@bufbuild/protobuf'
import { beginsWork } from '../../packages/gateway/src/api/long-operations.ts'
import type { ApiMethod } from '../../packages/gateway/src/api/methods.ts'
import { PAGE_SIZE } from '../../packages/gateway/src/api/paging.ts'
import { gatewayParameters, queryFields, TIMEOUT_MS, WAIT_MS_MAX } from '../../packages/gateway/src/api/parameters.ts'
import { PROBLEM_TYPE } from '../../packages/gateway/src/api/problem.ts'
import { ERROR_TABLE, REASON_CHARS_MAX, ruleOf, servedBy } from '../../packages/protocol/src/index.ts'
import { commentOf } from './comments.ts'
import { refTo, Schemas } from './schemas.ts'
import type { Schema } from './schemas.ts'

const DESCRIPTION = String.raw`The administrative calls of a Meridian cluster. Every region server answers them, on its gRPC port + 3000.

- Numbers of 64 bits are strings. Fields of a request may be left out; unknown ones are refused. A body has at most 4 MiB.
- A string of the format "key" is a key as on the command line: UTF-8, with \xNN for any byte and \\ for a backslash. It has at most 1,024 bytes.
- A call that belongs to another server or region is forwarded.
- Errors are RFC 9457 problems.`

const text = { type: 'string' }
const parameter = (place: string, name: string, description: string, schema: Schema) => ({
  name,
  in: place,
  description,
  schema,
})

const PARAMETERS = {
  validateOnly: parameter('query', 'validateOnly', 'A dry run: checks the call, and changes nothing.', {
    type: 'boolean',
  }),
  pageSize: parameter(
    'query',
    'pageSize',
    `At most so many items. Without it or with 0: ${PAGE_SIZE.default}. More than ${PAGE_SIZE.max} counts as ${PAGE_SIZE.max}.`,
    { type: 'integer', minimum: 0, maximum: 2 ** 31 - 1 },
  ),
  pageToken: parameter('query', 'pageToken', 'The `nextPageToken` of the page before.', text),
  waitMs: parameter('query', 'waitMs', 'Answers when it has ended, or after this time.', {
    type: 'integer',
    minimum: 0,
    maximum: WAIT_MS_MAX,
  }),
  region: parameter('header', 'Meridian-Region', 'A server of this region answers.', text),
  node: parameter('header', 'Meridian-Node', 'The node with this id answers.', text),
  timeout: parameter('header', 'Meridian-Timeout-Ms', `How long the call may take. Default: ${TIMEOUT_MS.default}.`, {
    type: 'integer',
    minimum: 1,
    maximum: TIMEOUT_MS.max,
  }),
  reason: parameter('header', 'Meridian-Reason', 'Why, for the audit log. UTF-8, or with %-escapes.', {
    ...text,
    maxLength: REASON_CHARS_MAX,
  }),
  idempotencyKey: parameter(
    'header',
    'Idempotency-Key',
    'The operation id: calls with the same one have one effect. Default: a new one, which the answer has in this header.',
    { ...text, pattern: '^[A-Za-z0-9._:-]{1,64}$' },
  ),
  ifMatch: parameter('header', 'If-Match', 'The ETag that you read. If it is another one now, the answer is 412.', {
    ...text,
    pattern: '^("[1-9][0-9]{0,18}"|\\*)$',
  }),
  lastEventId: parameter('header', 'Last-Event-ID', 'The stream goes on behind this event.', text),
}

const PROBLEM = {
  type: 'object',
  description: 'An error, by RFC 9457.',
  properties: {
    type: text,
    title: text,
    status: { type: 'integer' },
    detail: { ...text, description: 'What happened, and what to do.' },
    // No enum: a client must be able to read the codes of a later release.
    code: { ...text, description: `One of ${Object.keys(ERROR_TABLE).join(', ')}. Later releases may add codes.` },
    retry: {
      ...text,
      enum: ['retry', 'refresh', 'give-up', 'unknown'],
      description:
        '`retry`: send it again after a pause. `refresh`: read the state again first. `give-up`: it cannot succeed. `unknown`: it may have taken effect; send it again only with the same Idempotency-Key.',
    },
    field: { ...text, description: 'The field, parameter or header that is wrong.' },
    details: { type: 'object', additionalProperties: text },
  },
  required: ['type', 'title', 'status', 'detail', 'code', 'retry', 'details'],
}

const problem = (description: string) => ({
  description,
  content: { [PROBLEM_TYPE]: { schema: refTo('ProblemDocument') } },
})
const RESPONSES = {
  Refused: problem(
    'Refused. 400, 413, 415: bad input. 401: nothing says who calls. 403: no permission, or no second person. 404: not found. 409, 412: the state does not allow it. 429: too many calls.',
  ),
  Failed: problem('Failed. 503: not now, and nothing was changed. 504: the outcome is not known.'),
}

/** The OpenAPI 3.1 document of these methods. */
export function openApiOf(methods: readonly ApiMethod[]): Schema {
  const schemas = new Schemas(methods.map(({ desc }) => desc.output))
  const paths: Record<string, Schema> = {}
  for (const method of methods.toSorted((a, b) => (a.template < b.template ? -1 : Number(a.template > b.template)))) {
    const namesakes = methods.filter(({ desc }) => desc.name === method.desc.name)
    const id = `${lowerFirst(method.desc.name)}${namesakes.indexOf(method) === 0 ? '' : namesakes.indexOf(method) + 1}`
    paths[method.template] = {
      ...paths[method.template],
      [method.verb.toLowerCase()]: operationOf(method, id, schemas),
    }
  }
  if (schemas.named.has('ProblemDocument'))
    throw new Error('ProblemDocument is the schema of errors: rename the message')
  const services = [...new Set(methods.map(({ desc }) => desc.parent))]
  return {
    openapi: '3.1.0',
    info: {
      title: 'Meridian',
      version: 'v1',
      description: DESCRIPTION,
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    // The last one is a cluster without TLS.
    security: [{ certificate: [] }, { bearer: [] }, {}],
    tags: services.map((service) => ({ name: tagOf(service.name), description: commentOf(service) })),
    paths,
    components: {
      schemas: {
        ProblemDocument: PROBLEM,
        ...Object.fromEntries([...schemas.named].toSorted(([a], [b]) => (a < b ? -1 : 1))),
      },
      parameters: PARAMETERS,
      responses: RESPONSES,
      securitySchemes: {
        certificate: { type: 'mutualTLS', description: 'A client certificate of the cluster.' },
        bearer: {
          type: 'http',
          scheme: 'bearer',
          bearerFormat: 'JWT',
          description: "An ID token of the cluster's issuer.",
        },
      },
    },
  }
}

const lowerFirst = (name: string): string => name.charAt(0).toLowerCase() + name.slice(1)
const tagOf = (service: string): string => service.replace(/Service$/, '')

function operationOf(method: ApiMethod, operationId: string, schemas: Schemas): Schema {
  const { desc, variables } = method
  const permission = ruleOf(desc.parent.typeName, lowerFirst(desc.name))?.permission
  const body = method.hasBody && { 'application/json': { schema: schemas.message(desc.input, 'request', variables) } }
  return {
    operationId,
    tags: [tagOf(desc.parent.name)],
    summary: desc.name.replaceAll(/(?<=.)[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`),
    description: [commentOf(desc), permission && `Needs the permission \`${permission}\`.`]
      .filter(Boolean)
      .join('\n\n'),
    'x-permission': permission,
    parameters: parametersOf(method, schemas),
    ...(body && { requestBody: { content: body } }),
    responses: {
      ...answersOf(method, schemas),
      '4XX': { $ref: '#/components/responses/Refused' },
      '5XX': { $ref: '#/components/responses/Failed' },
    },
  }
}

function parametersOf(method: ApiMethod, schemas: Schemas): readonly Schema[] {
  const own = (place: string, name: string, field: DescField) => ({
    name,
    in: place,
    description: commentOf(field),
    schema: { ...schemas.field(field, 'request'), ...(place === 'path' && { minLength: 1 }) },
    ...(place === 'path' && { required: true }),
  })
  const roles = servedBy(method.desc.parent.typeName)
  const shared: readonly (keyof typeof PARAMETERS | false | undefined)[] = [
    ...gatewayParameters(method),
    method.operationId && 'idempotencyKey',
    method.expected && 'ifMatch',
    method.lastEventId && 'lastEventId',
    method.verb !== 'GET' && 'reason',
    roles.includes('server') && 'region',
    roles.includes('server') && roles.includes('node') && 'node',
    !method.isStream && 'timeout',
  ]
  return [
    ...method.variables.map((field) => own('path', field.jsonName, field)),
    ...queryFields(method).map(({ jsonName, field }) => own('query', jsonName, field)),
    ...(roles.includes('server') ? [] : [{ ...PARAMETERS.node, required: true }]),
    ...shared.flatMap((name) => (name ? [{ $ref: `#/components/parameters/${name}` }] : [])),
  ]
}

function answersOf(method: ApiMethod, schemas: Schemas): Schema {
  const { desc, list, isStream } = method
  const nextPageToken = { ...text, description: 'For `pageToken`. Empty on the last page.' }
  const schema = schemas.message(desc.output, 'answer', [], list && { nextPageToken })
  if (isStream) {
    const description = `Server-sent events. The data of an event without a name is a ${desc.output.name}. The last event is \`end\`, or \`problem\` with a ProblemDocument.`
    return { 200: { description, content: { 'text/event-stream': { schema: text, 'x-event': schema } } } }
  }
  const content = { 'application/json': { schema } }
  const headers = { Location: { description: 'The operation or move, to poll, wait for or abort.', schema: text } }
  return {
    200: { description: 'Done.', content },
    ...(beginsWork(method) && { 202: { description: 'Begun. It goes on by itself.', headers, content } }),
  }
}
