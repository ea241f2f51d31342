// Node loads this module into each process of a measured cluster, with `--import`. It appends the process's gRPC traffic to
// the file that the parameter `to` of its URL names. It uses only Node's diagnostics channels, so it fits every release.
import { subscribe } from 'node:diagnostics_channel'
import { appendFileSync } from 'node:fs'
import type { Http2Stream, IncomingHttpHeaders } from 'node:http2'

const file = new URL(import.meta.url).searchParams.get('to')
const sender = process.argv.find((word) => ['server', 'agent', 'proxy'].includes(word)) ?? 'worker'
let unwritten = ''

function record(event: unknown, isClient: boolean): void {
  const { stream, headers } = event as { stream: Http2Stream; headers: IncomingHttpHeaders }
  const note = (kind: string): void => {
    unwritten += `${Date.now()}\t${kind}\t${sender} ${headers[':path']?.replace(/^.*\./, '')}\n`
  }
  if (isClient) note('request')
  // The first message in each direction is the request or its response.
  let messages = 0
  stream.write = new Proxy(stream.write.bind(stream), {
    apply(write, self, args): unknown {
      if (++messages > 1) note('message')
      return Reflect.apply(write, self, args)
    },
  })
}

if (file !== null && !process.argv.includes('up')) {
  subscribe('http2.client.stream.created', (event) => record(event, true))
  subscribe('http2.server.stream.created', (event) => record(event, false))
  setInterval(() => {
    if (unwritten !== '') appendFileSync(file, unwritten)
    unwritten = ''
  }, 2000).unref()
}
