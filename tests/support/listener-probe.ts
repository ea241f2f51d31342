import { connect as connectPlain } from 'node:net'
import type { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { readPems } from '@meridian/loop'

/** How a listener is asked, and how the answer begins when it serves the caller. */
const KINDS = {
  http: {
    question: 'GET /healthz HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n',
    isAnswer: (text: string) => /^HTTP\/1\.[01] (200|404)/.test(text),
  },
  // The preface of HTTP/2 and an empty SETTINGS frame; the answer begins with a SETTINGS frame.
  grpc: {
    question: 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0',
    isAnswer: (text: string) => text[3] === '\x04',
  },
  nats: { question: 'CONNECT {"verbose":false}\r\nPING\r\n', isAnswer: (text: string) => text.includes('PONG') },
  'nats-publish': {
    question: 'CONNECT {"verbose":false}\r\nPUB meridian.feed.g 1\r\nx\r\nPING\r\n',
    isAnswer: (text: string) => text.includes('PONG'),
  },
  'nats-server': { question: '', isAnswer: (text: string) => text.startsWith('INFO ') },
} as const

export interface Listener {
  /** What it is, in words. */
  readonly what: string
  readonly kind: keyof typeof KINDS
  readonly host: string
  readonly port: number
}

/** `folder`: with its certificate. `ca`: trusts the root in this folder, but has no certificate. `plain`: no TLS. */
export type Caller = { readonly folder: string } | { readonly ca: string } | 'plain'

export interface Reply {
  /** Whether the listener served the caller. */
  readonly served: boolean
  /** Fingerprint of its certificate. */
  readonly certificate: string | undefined
}

export interface Questions {
  readonly listeners: readonly Listener[]
  readonly callers: readonly Caller[]
}

const ANSWER_MS_MAX = 15_000

/** Asks a listener over one new connection. */
export async function probe({ kind, host, port }: Listener, caller: Caller): Promise<Reply> {
  const { question, isAnswer } = KINDS[kind]
  const pems = caller === 'plain' ? undefined : await readPems('folder' in caller ? caller.folder : caller.ca)
  const plain = connectPlain({ host, port })
  const { promise, resolve } = Promise.withResolvers<Reply>()
  let certificate: string | undefined
  const ask = (socket: Socket): void => {
    let text = ''
    socket.on('data', (chunk: Buffer) => {
      text += chunk.toString('latin1')
      // NATS refuses a message, and goes on.
      if (text.includes('-ERR ') && kind === 'nats-publish') resolve({ served: false, certificate })
      else if (isAnswer(text)) resolve({ served: true, certificate })
    })
    socket.write(question, 'latin1')
  }
  const secure = (): void => {
    const options: ConnectionOptions = {
      socket: plain,
      ca: pems?.ca,
      ...(typeof caller === 'object' && 'folder' in caller ? { cert: pems?.cert, key: pems?.key } : {}),
      ...(kind === 'grpc' ? { ALPNProtocols: ['h2'] } : {}),
      host,
    }
    const socket: TLSSocket = connectTls(options, () => {
      certificate = socket.getPeerCertificate().fingerprint256
      ask(socket)
    })
    end(socket)
  }
  const end = (socket: Socket): void => {
    for (const event of ['error', 'close']) socket.on(event, () => resolve({ served: false, certificate }))
  }
  end(plain)
  if (caller === 'plain') plain.once('connect', () => ask(plain))
  // NATS begins in plain text, and says there that it wants TLS.
  else plain.once(kind === 'nats' || kind === 'nats-publish' ? 'data' : 'connect', secure)
  const late = setTimeout(() => resolve({ served: false, certificate }), ANSWER_MS_MAX)
  const reply = await promise
  clearTimeout(late)
  plain.destroy()
  return reply
}

// As a program: on a host of its own, with listeners and callers as JSON. Prints the replies to each caller.
if (process.argv[1] === import.meta.filename) {
  const { listeners, callers } = JSON.parse(process.argv[2] ?? '') as Questions
  const replies: (readonly Reply[])[] = []
  for (const caller of callers) replies.push(await Promise.all(listeners.map((listener) => probe(listener, caller))))
  process.stdout.write(JSON.stringify(replies))
}
