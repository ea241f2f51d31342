import type { IncomingMessage } from 'node:http'
import { MESSAGE_BYTES_MAX } from '@meridian/rpc'
import { MeridianError, messageOf } from '@meridian/topology'
import { badField, isFields } from './json.ts'
import type { Fields } from './json.ts'
import { HttpError } from './problem.ts'

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** No body counts as `{}`. @throws MeridianError that names the field */
export async function readBody(incoming: IncomingMessage, isExpected: boolean): Promise<Fields> {
  const { 'content-type': type, 'content-length': length = '0', 'transfer-encoding': chunked } = incoming.headers
  if (length === '0' && chunked === undefined) return {}
  const bytes = await bodyBytes(incoming, Number(length))
  if (bytes.length === 0) return {}
  // A page of another origin can send the other types without asking.
  if (!/^application\/json\s*(;\s*charset="?utf-8"?\s*)?$/i.test(type ?? ''))
    throw new HttpError(415, badField('Content-Type', 'must be application/json'))
  let json: unknown
  try {
    json = JSON.parse(UTF8.decode(bytes))
  } catch (error) {
    throw badField('the body', `is not JSON in UTF-8: ${messageOf(error)}`)
  }
  if (!isFields(json)) throw badField('the body', 'must be a JSON object')
  const [first] = isExpected ? [] : Object.keys(json)
  if (first !== undefined) throw badField(first, 'belongs into the query: this call has no body')
  return json
}

function bodyBytes(incoming: IncomingMessage, announced: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const refuse = (): void => {
      const text = `the body has more than ${MESSAGE_BYTES_MAX} bytes`
      reject(new MeridianError('REQUEST_TOO_LARGE', text, { details: { field: 'the body' } }))
    }
    const cut = (): void => reject(badField('the body', 'ended before it was complete'))
    if (announced > MESSAGE_BYTES_MAX) return refuse()
    if (incoming.destroyed) return cut()
    const chunks: Buffer[] = []
    let bytes = 0
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= MESSAGE_BYTES_MAX) chunks.push(chunk)
      else if (bytes - chunk.length <= MESSAGE_BYTES_MAX) refuse()
    })
    incoming.once('end', () => resolve(Buffer.concat(chunks)))
    incoming.once('error', cut)
  })
}
