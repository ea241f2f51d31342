// An application that shares no code with drills: `outside-writer.ts SERVER NATS TLS KEYSPACE`. It begins ten writes a second,
// and prints a line `KEY MS` for each acknowledgement.
import { connect, keyOfText, keyspaceName } from '@meridian/client'

const EVERY_MS = 100

const [server = '', nats = '', tls = '', keyspace = ''] = process.argv.slice(2)
const client = await connect({ servers: [server], nats: [nats], tls })

async function write(key: string): Promise<void> {
  const [outcome] = await client.write(keyspaceName(keyspace), [{ key: keyOfText(key), value: Buffer.from('v') }])
  if (outcome?.status === 'ok') process.stdout.write(`${key} ${Math.round(performance.now())}\n`)
}

let count = 0
setInterval(() => void write(`k${(count += 1)}`), EVERY_MS)
