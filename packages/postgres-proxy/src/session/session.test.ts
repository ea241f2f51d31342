import { SeenStatements } from '@meridian/postgres/forecast'
import { seededRandom, seedOf } from '@meridian/testkit'
import { expect, test } from 'vitest'
import { keyNamesOf } from '../login/key-names.ts'
import { TypeLists } from '../oids/type-lists.ts'
import { SharedCatalog } from '../routing/facts/catalog.ts'
import { parseStatement, ServerConnection, SYNC } from '../server-connection.ts'
import { bind, execute, NEVER, query } from '../testing/raw-client.ts'
import { ToyDatabase, toySocket } from '../testing/toy-database.ts'
import { errorOf, FLUSH, messagesOf, SERVER } from '../wire/messages.ts'
import { Peer } from '../wire/peer.ts'
import { ReplayStatistics } from './replay/statistics.ts'
import { Session } from './session.ts'

// A session between toy databases, without sockets. The home must end up as if the client had talked to it directly.

type Random = ReturnType<typeof seededRandom>
const turn = () => new Promise(setImmediate)
const placeOf = (key) => (key === '0' ? 'home' : 'away')

/** A session of a tenant that is not at the home. Bytes arrive in pieces, and in an order that `random` chooses. */
function startSession(random: Random) {
  const wires: { socket: Peer['socket']; bytes: Buffer }[] = []
  const wireTo = (peer: Peer) => {
    const wire = { socket: peer.socket, bytes: Buffer.of() }
    wires.push(wire)
    return (bytes: Buffer) => void (wire.bytes = Buffer.concat([wire.bytes, bytes]))
  }
  const databases = { home: new ToyDatabase(true), away: new ToyDatabase(false) }
  const connect = (address: 'home' | 'away') => {
    const peer: Peer = new Peer(toySocket((bytes) => answer(databases[address].hear(bytes))))
    const answer = wireTo(peer)
    return new ServerConnection(address, peer, {})
  }
  const servers = { home: connect('home'), away: connect('away') }
  const destinations = {
    keyNames: keyNamesOf(undefined),
    typeLists: new TypeLists(),
    replayStatistics: new ReplayStatistics(),
    catalog: new SharedCatalog(new SeenStatements()),
    keyOf: (tenant) => tenant,
    reading: { address: 'away' },
    holdsAt() {},
    copyAt: () => ({ view: { isOn: false } }),
    find: (key) => ({ clientAddress: placeOf(key), leader: 'agent' }),
  }
  const upstream = {
    key: '100',
    server: servers.away,
    missing: new Map(),
    get isSettled() {
      return this.server.address === placeOf(this.key)
    },
    async settle(_, onMove) {
      const left = this.server
      await turn()
      this.server = servers[placeOf(this.key)]
      if (left !== this.server) onMove(left)
    },
    isOwnedElsewhere: (key) => placeOf(key) !== upstream.server.address,
    permit: () => ({ maySend: () => true, mayAnswer: () => true, end() {}, reads() {} }),
    steps: () => (call) => call(NEVER),
    awaitRoute: turn,
    forgetState() {},
    noteState() {},
    doubt() {},
    close() {},
  }
  let heard = Buffer.of()
  const client = new Peer(toySocket((bytes) => (heard = Buffer.concat([heard, bytes]))))
  const send = wireTo(client)
  const events = { onHeld() {}, onMove() {}, onRoute() {}, onEnd: (error) => expect.soft(error).toBeUndefined() }
  new Session(client, destinations, upstream, events).start(Buffer.alloc(8))
  heard = Buffer.of()

  /** Sends bytes of the client, delivers everything until the session is quiet, and returns what the client has received. */
  async function exchange(sent: Buffer): Promise<Buffer> {
    send(sent)
    for (let calm = 0; calm < 4; await turn()) {
      const busy = wires.filter(({ bytes }) => bytes.length > 0)
      calm = busy.length === 0 ? calm + 1 : 0
      if (calm > 0) continue
      const wire = random.pick(busy)
      const piece = wire.bytes.subarray(0, random.pick([1 + random.int(40), Infinity]))
      wire.bytes = wire.bytes.subarray(piece.length)
      wire.socket.push(piece)
    }
    const all = heard
    heard = Buffer.of()
    return all
  }
  return { exchange, databases }
}

function inShort(bytes: Buffer): string[] {
  return messagesOf(bytes).map((whole) =>
    whole[0] === SERVER.error && whole.length > 10
      ? errorOf(whole).code
      : whole.toString('latin1').replaceAll(/[^ -~]/g, ''),
  )
}

/** Whole transactions, as drivers send them. Each part is sent when the one before is answered. */
function scriptOf(random: Random): Buffer[] {
  let made = 0
  const statement = () =>
    random.pick([`insert ${++made}`, `insert ${++made}`, 'select 1', 'select 2', 'select 3', 'select fail'])
  const body = () => Array.from({ length: 1 + random.int(3) }, statement)
  const run = (sql: string) => Buffer.concat([parseStatement('', sql), bind(''), execute()])
  const parts: Buffer[][] = [[]]
  const add = (...messages: Buffer[]) => {
    parts.at(-1)?.push(...messages)
    if (random.int(2) === 0) parts.push([])
  }
  for (let left = 6; left > 0; left--) {
    const chain = random.pick([[], [], ['commit and chain', ...body()]])
    const texts = random.pick([
      [statement()],
      body(),
      ['begin', ...body(), ...chain, random.pick(['commit', 'commit', 'rollback'])],
    ])
    const form = random.pick(['simple', 'batches', 'one batch', 'flushes'])
    for (const sql of texts) {
      if (form === 'simple') add(query(sql))
      else add(run(sql), ...({ batches: [SYNC], flushes: [FLUSH] }[form] ?? []))
    }
    if (form === 'one batch' || form === 'flushes') add(SYNC, query('rollback'))
  }
  return parts.map((part) => Buffer.concat(part))
}

test('seeded pipelines get the answers of the home, and commit there once', async () => {
  const seed = seedOf('session')
  const random = seededRandom(seed)
  for (let round = 0; round < Number(process.env['MERIDIAN_PROXY_ROUNDS'] ?? 80); round++) {
    const [{ exchange, databases }, direct] = [startSession(random), new ToyDatabase(true)]
    const script = scriptOf(random)
    const [heard, wanted]: string[][] = [[], []]
    for (const part of script) {
      heard.push(...inShort(await exchange(part)))
      wanted.push(...inShort(direct.hear(part)))
    }
    const what = `seed ${seed}, round ${round}: ${script.map((part) => inShort(part).join('|')).join(' // ')}`
    expect(heard.join(), what).toBe(wanted.join())
    expect([databases.home.rows, databases.away.rows], what).toEqual([direct.rows, []])
  }
}, 60_000)
