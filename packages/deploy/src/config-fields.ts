import { isIP } from 'node:net'
import { isAbsolute } from 'node:path'
import {
  isAddress,
  labelsComplaint,
  MeridianError,
  nodeId,
  parseDuration,
  poolName,
  quoted,
  regionComplaint,
  regionId,
  zoneId,
} from '@meridian/topology'
import { z } from 'zod'
import { parseByteSize } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { certificateName } from './tls-folder.ts'
import type { ProxySettings } from './topology.ts'

/** A text that `parse` converts to a value or refuses with a message. */
function parsed<T>(parse: (text: string) => { value: T } | { complaint: string }) {
  const complaintOf = (text: string): string | undefined => {
    const result = parse(text)
    return 'complaint' in result ? result.complaint : undefined
  }
  // YAML reads `9` as a number. The message must say that the unit is missing, not the quotation marks.
  const string = z.string({
    error: ({ input }) => (typeof input === 'number' ? complaintOf(String(input)) : undefined),
  })
  return string.transform((text, context): T => {
    const result = parse(text)
    if ('value' in result) return result.value
    context.issues.push({ code: 'custom', message: result.complaint, input: text })
    return z.NEVER
  })
}

function constructed<T>(make: (text: string) => T) {
  return parsed((text) => {
    try {
      return { value: make(text) }
    } catch (error) {
      if (error instanceof MeridianError) return { complaint: error.message }
      throw error
    }
  })
}

const plain = (accepts: (text: string) => boolean, what: string) =>
  parsed((text) => (accepts(text) ? { value: text } : { complaint: `${quoted(text)} is not a valid ${what}` }))

export const regionIdField = constructed(regionId)
export const zoneIdField = constructed(zoneId)
export const nodeIdField = constructed(nodeId)

/** Failure domains of a node, such as `{ rack: r7 }`. */
export const labelsField = z
  .record(z.string(), z.string().or(z.int().transform(String)))
  .superRefine((labels, context) => {
    const message = labelsComplaint(labels)
    if (message !== undefined) context.addIssue({ code: 'custom', message })
  })

/** The name of a host in its region. */
export const hostNameField = plain(
  (text) => /^[a-z][a-z0-9-]*$/.test(text),
  'name of a host: lower-case letters, digits and "-", a letter first',
)

/** The same rule as for the record that a region stores about itself. Here the error has a line number. */
export const displayNameField = z.string().refine((displayName) => {
  return regionComplaint({ region: regionId('any'), displayName, servers: [] }) === undefined
}, 'must be 1 to 64 printable characters')

/** Milliseconds of a text such as `9s` or `250ms`; must be more than 0. */
export const durationField = parsed((text) => {
  const ms = parseDuration(text)
  return ms === undefined || ms === 0
    ? { complaint: `${quoted(text)} is not a duration such as 9s, 250ms or 1h` }
    : { value: ms }
})

/** Bytes of a text such as `2GiB`. */
export const byteSizeField = parsed((text) => {
  const bytes = parseByteSize(text)
  return bytes === undefined || bytes === 0
    ? { complaint: `${quoted(text)} is not a size such as 512MiB or 2GiB` }
    : { value: bytes }
})

const copyRate = byteSizeField.refine((bytes) => bytes >= 2 ** 20, 'must be at least 1MiB').optional()

/** Bytes per second that a node sends for copies of shards: in all, to one other node, and even if its writes get slower. */
export const copyBudgetField = z.strictObject({
  perNode: copyRate,
  perLink: copyRate,
  atLeast: byteSizeField.optional(),
})
export type CopyBudget = Readonly<z.output<typeof copyBudgetField>>

const HOST_NAME =
  /^(?=.{1,253}$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*$/

/** The address that other machines connect to: a name or an IP address, without a port. */
export const hostField = parsed((text) => {
  if (text === '0.0.0.0' || text === '::') {
    return { complaint: `${text} is not an address that others can connect to; use it only for "listen"` }
  }
  // Refuses 10.0.0.256, which would pass as a host name.
  const numeric = /^[0-9.]+$/.test(text)
  return isIP(text) > 0 || (!numeric && HOST_NAME.test(text))
    ? { value: text }
    : { complaint: `${quoted(text)} is not a host name or IP address (without a port)` }
})

/** The address that a process listens on. Must be an IP address, so that it does not depend on a resolver. */
export const listenField = plain((text) => isIP(text) > 0, 'IP address to listen on')

/** Where the certificate of a process is: an absolute path, in which `{process}` stands for its name. */
export const tlsFolderField = plain(
  (text) => isAbsolute(text) && /^[\w./-]*$/.test(text.replaceAll('{process}', '')),
  'folder: an absolute path such as /etc/meridian/tls/{process}, without spaces',
)

export const poolField = constructed(poolName)

/** A file or folder on the machine of a process. */
const pathField = plain(isAbsolute, 'absolute path')

/** The agent reads the rest of it. No message repeats the text, which may hold a password. */
export const postgresUrlField = parsed((text) => {
  if (/^[a-z]+:\/\/[^/@]*:.*@|[?& ]password=/is.test(text))
    return { complaint: 'has a password: remove it. Processes read it from a file' }
  return /^postgres(ql)?:\/\/[^@/?\s]+@[^@/?\s]+\/[^/?\s]+(\?\S*)?$/.test(text)
    ? { value: text }
    : { complaint: 'must have the form postgres://USER@HOST:PORT/DATABASE' }
})

/** The port plan has monitoring ports for this many processes of each proxy. */
export const PROXY_PROCESSES_MAX = 5
export const proxyProcessesField = z.int().min(1).max(PROXY_PROCESSES_MAX)

/** The number of a further process does not count towards the length of a proxy's id. */
export const proxyIdField = constructed((text) => {
  nodeId(certificateName(text))
  return text as NodeId
})

/** etcd and NATS admit the holders of certificates with such names. */
const ACCESS_NAME = /^((clients|peers)\.etcd|(publishers|followers|servers)\.nats)\./i
const proxyNameField = hostField.refine(
  (name) => !ACCESS_NAME.test(name),
  'is reserved for etcd and NATS: choose another name',
)

export const proxyField = z
  .strictObject({
    usersFile: pathField.optional(),
    certificate: pathField.optional(),
    names: z.array(proxyNameField).max(32).optional(),
    connectionsMax: z.int().min(1).max(100_000).optional(),
    hold: durationField.optional(),
  })
  .transform(({ hold, ...others }): ProxySettings => (hold === undefined ? others : { ...others, holdMs: hold }))

export const hostPortField = plain(isAddress, 'host:port')

const url = (...protocols: readonly string[]) =>
  plain(
    (text) => protocols.some((each) => text.startsWith(`${each}://`) && isAddress(text.slice(each.length + 3))),
    `${protocols[0]}://host:port`,
  )

export const etcdEndpointField = url('http', 'https')
export const natsEndpointField = url('nats')
