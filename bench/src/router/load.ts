import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import type { TlsIdentity } from '@meridian/loop'

const CONNECTIONS = 32

export interface Answers {
  readonly perS: number
  /** Those without the status 200. */
  readonly refused: number
}

/** Undefined if wrk is not installed. It cannot show a certificate. */
export async function byWrk(url: URL, seconds: number, signal: AbortSignal): Promise<Answers | undefined> {
  try {
    const args = ['-t1', `-c${CONNECTIONS}`, `-d${seconds}s`, url.href]
    const { stdout } = await promisify(execFile)('wrk', args, { signal })
    const figure = (pattern: RegExp): number => Number(pattern.exec(stdout)?.[1] ?? 0)
    return { perS: figure(/Requests\/sec:\s*(\S+)/), refused: figure(/Non-2xx or 3xx responses: (\d+)/) }
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined
    throw error
  }
}

/** What wrk does, with a certificate: one request at a time on each connection. A small answer arrives in one piece. */
export async function byCertificate(
  url: URL,
  seconds: number,
  tls: TlsIdentity,
  signal: AbortSignal,
): Promise<Answers> {
  const request = Buffer.from(`GET ${url.pathname} HTTP/1.1\r\nHost: ${url.host}\r\n\r\n`)
  const sockets = Array.from({ length: CONNECTIONS }, () =>
    connect({ ...tls.pems, host: url.hostname, port: Number(url.port) }),
  )
  try {
    await Promise.all(sockets.map((socket) => once(socket.setNoDelay(), 'secureConnect', { signal })))
    let [answered, refused] = [0, 0]
    const fromMs = performance.now()
    const ends = sockets.map((socket) => {
      socket.on('data', (answer: Buffer) => {
        answered += 1
        if (answer.toString('latin1', 0, 12) !== 'HTTP/1.1 200') refused += 1
        if (performance.now() - fromMs < 1000 * seconds) socket.write(request)
        else socket.destroy()
      })
      socket.write(request)
      return once(socket, 'close', { signal })
    })
    await Promise.all(ends)
    return { perS: (1000 * answered) / (performance.now() - fromMs), refused }
  } finally {
    for (const socket of sockets) socket.destroy()
  }
}
