/** `node bare-server.ts PORT BYTES [FOLDER]`: answers every request with so many bytes. With TLS, if a folder has a certificate. */
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { readPems } from '@meridian/loop'

const [, , port, bytes, folder] = process.argv
const body = '.'.repeat(Number(bytes))
const answer: RequestListener = (_, response) => response.setHeader('content-type', 'application/json').end(body)
const server = folder === undefined ? createServer(answer) : createSecureServer(await readPems(folder), answer)
server.listen(Number(port), '127.0.0.1', () => process.stdout.write('serving\n'))
