import { createFileRegistry, fromBinary, getOption, hasOption, ScalarType } from '@bufbuild/protobuf'
import type { DescField, DescMessage, DescMethod, FileRegistry } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'

export type Verb = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'

/** A method with a `google.api.http` annotation, and the fields of it that HTTP has its own place for. */
export interface ApiMethod {
  readonly desc: DescMethod
  readonly verb: Verb
  /** Such as `/v1/nodes/{nodeId}:drain`, with JSON names. */
  readonly template: string
  /** In the order of the template. */
  readonly variables: readonly DescField[]
  /** The other fields are in the body, or else in the query. */
  readonly hasBody: boolean
  readonly isStream: boolean
  /** `validateOnly` */
  readonly dryRun: DescField | undefined
  /** `Idempotency-Key` */
  readonly operationId: DescField | undefined
  /** `If-Match` */
  readonly expected: DescField | undefined
  /** `Last-Event-ID` */
  readonly lastEventId: DescField | undefined
  /** The field of the answer that the gateway cuts into pages, because the method has no `page_token`. */
  readonly list: DescField | undefined
}

interface HttpRule {
  readonly pattern: { readonly case: string | undefined; readonly value: unknown }
  readonly body: string
  readonly additionalBindings?: readonly HttpRule[]
}

const VERBS: readonly Verb[] = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE']

/** @param descriptors a FileDescriptorSet, as `buf build` writes it */
export const registryOf = (descriptors: Uint8Array): FileRegistry =>
  createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors))

/** @throws Error if an annotation uses what the gateway cannot do, or two have the same route */
export function apiMethods(registry: FileRegistry): readonly ApiMethod[] {
  const http = registry.getExtension('google.api.http')
  if (http === undefined) throw new Error('the descriptors lack google/api/annotations.proto')
  const methods = [...registry.files]
    .flatMap(({ services }) => services.flatMap((service) => service.methods))
    .filter((desc) => hasOption(desc, http))
    .flatMap((desc) => {
      // The type of an option is known only from the descriptors.
      const rule = getOption(desc, http) as HttpRule
      return [rule, ...(rule.additionalBindings ?? [])].map((each) => apiMethod(desc, each))
    })
  for (const [route, same] of Map.groupBy(methods, ({ verb, template }) => `${verb} ${shapeOf(template)}`))
    if (same.length > 1) throw new Error(`${same.map(({ desc }) => desc.name).join(' and ')} have the route ${route}`)
  return methods
}

/** A template without the names of its variables. */
export const shapeOf = (template: string): string => template.replaceAll(/\{\w+\}/g, '{}')

function apiMethod(desc: DescMethod, { pattern, body }: HttpRule): ApiMethod {
  const wrong = (what: string): Error => new Error(`the annotation of ${desc.parent.name}.${desc.name}: ${what}`)
  const verb = VERBS.find((each) => each.toLowerCase() === pattern.case)
  const path = String(pattern.value)
  if (verb === undefined) throw wrong('it needs get, post, put, patch or delete')
  if (!/^(\/([\w.-]+|\{\w+\}))+(:\w+)?$/.test(path)) throw wrong(`${path} is not like /v1/nouns/{field}:verb`)
  if (body !== '' && (body !== '*' || verb === 'GET' || verb === 'DELETE'))
    throw wrong('only post, put and patch have a body, and it is "*"')
  const variables: DescField[] = []
  const template = path.replaceAll(/\{(\w+)\}/g, (_, name: string) => {
    const field = fieldOf(desc.input, name)
    if (field?.fieldKind !== 'scalar') throw wrong(`the request has no scalar field ${name}`)
    variables.push(field)
    return `{${field.jsonName}}`
  })
  const free = (scalar: ScalarType, ...names: readonly string[]): DescField | undefined =>
    desc.input.fields.find(
      (field) =>
        names.includes(field.name) &&
        field.fieldKind === 'scalar' &&
        field.scalar === scalar &&
        !variables.includes(field),
    )
  const isChange = verb !== 'GET'
  const isStream = desc.methodKind === 'server_streaming'
  const isList = !isChange && !isStream && desc.name.startsWith('List') && !fieldOf(desc.input, 'page_token')
  return {
    desc,
    verb,
    template,
    variables,
    hasBody: body === '*',
    isStream,
    dryRun: isChange ? free(ScalarType.BOOL, 'validate_only', 'dry_run') : undefined,
    operationId: isChange ? free(ScalarType.STRING, 'operation') : undefined,
    expected: isChange ? free(ScalarType.UINT64, 'expected_generation', 'expected_revision') : undefined,
    lastEventId: isStream ? fieldOf(desc.input, 'last_event_id') : undefined,
    list: isList ? desc.output.fields.find((field) => field.fieldKind === 'list') : undefined,
  }
}

export const fieldOf = (message: DescMessage, name: string): DescField | undefined =>
  message.fields.find((field) => field.name === name)

/** Whether a field can be absent, rather than have its default. */
export const isOptional = (field: DescField): boolean =>
  field.fieldKind === 'message' || field.oneof !== undefined || field.proto.proto3Optional
