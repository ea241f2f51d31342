import { once } from 'node:events'
import { createServer } from 'node:net'
import { connect } from 'node:tls'
import { expect, it } from 'vitest'
import { callerContext } from './tls-credentials.ts'

const KEY_SHARE = 51
/** The numbers of these groups in TLS. */
const [X25519_MLKEM768, X25519] = [0x11ec, 0x1d]

/** The groups for which a ClientHello has keys: RFC 8446, sections 4.1.2 and 4.2.8. */
function keySharesOf(hello: Buffer): number[] {
  let at = 43
  for (const lengthBytes of [1, 2, 1]) at += lengthBytes + hello.readUIntBE(at, lengthBytes)
  for (at += 2; hello.readUInt16BE(at) !== KEY_SHARE;) at += 4 + hello.readUInt16BE(at + 2)
  const [groups, end] = [[] as number[], at + 4 + hello.readUInt16BE(at + 2)]
  for (at += 6; at < end; at += 4 + hello.readUInt16BE(at + 2)) groups.push(hello.readUInt16BE(at))
  return groups
}

it('a caller makes keys only for the post-quantum exchange and for X25519', async () => {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect({ host: '127.0.0.1', port: server.address().port, secureContext: callerContext({}) })
  client.on('error', () => {})
  const [socket] = await once(server, 'connection')
  const [hello] = await once(socket, 'data')
  socket.destroy()
  expect(keySharesOf(hello)).toEqual([X25519_MLKEM768, X25519])
})
