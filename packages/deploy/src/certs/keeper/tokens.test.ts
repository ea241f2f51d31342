import { once } from 'node:events'
import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePort, waitFor } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { KeptCluster } from '../../../test/kept-cluster.ts'
import { splitHostPort } from '../../host.ts'
import { tcpOpen } from '../../probes.ts'
import { authoritiesIn, initCerts } from '../authorities.ts'
import { readCredential } from '../credential-files.ts'
import { machineCredential, newKey, newRoot } from '../issuer.ts'
import { ask, EXCHANGE_LIMITS, openPort } from './exchange.ts'
import { revokeMachine } from './first-machine.ts'
import { lookAtCluster } from './joiner.ts'
import { JOIN_PORT_NAME, parseToken, tokenText } from './tokens.ts'
import type { Grant } from './tokens.ts'

const keysIn = (state: string): string[] =>
  globSync('**/*.key', { cwd: state }).map((file) => readFileSync(join(state, file), 'utf8'))

describe('a token', () => {
  it('gives a new region its CAs, the topology and the secrets, once; its own machine can repeat', async () => {
    await using cluster = await KeptCluster.start()
    const { first } = cluster
    await writeFile(join(first.state, 'postgres/shop/tls.key'), newKey())
    const token = await cluster.token({ kind: 'region' })
    const [file = ''] = globSync(join(first.dir, 'tokens/*'))
    expect(file + readFileSync(file, 'utf8')).not.toContain(parseToken(token).secret)
    const topology = readFileSync(cluster.topologyFile, 'utf8')
    expect(await lookAtCluster(` ${token}\n`)).toEqual({ topology, grant: { kind: 'region' } })

    const rivals = [cluster.machine('eu-west/h1'), cluster.machine('ap-south/h1')] as const
    const [a, b] = await Promise.allSettled(rivals.map((each) => each.redeem(token)))
    const [winner, loser] = a?.status === 'fulfilled' ? rivals : [rivals[1], rivals[0]]
    const { region } = winner.id
    const used = `the token was used by ${region}/h1, and works only once: make a new one`
    expect([a, b].filter((each) => each?.status === 'rejected')).toMatchObject([
      { reason: { code: 'FORBIDDEN', message: expect.stringContaining(used) } },
    ])
    expect(existsSync(join(loser.dir, 'root.crt'))).toBe(false)
    await expect(lookAtCluster(token)).rejects.toThrow(used)

    expect(await lookAtCluster(token, undefined, winner.state)).toMatchObject({ topology })
    expect(await winner.redeem(token)).toEqual({ topology })
    expect(authoritiesIn(winner.dir)).toEqual([`${region}-global`, `${region}-regional`])
    expect(await winner.facts('admin')).toMatchObject({
      identity: 'spiffe://shop/us-east/client/admin',
      validity: 'valid',
    })
    const password = join(winner.state, 'postgres/shop/password')
    expect([readFileSync(password, 'utf8'), statSync(password).mode & 0o777]).toEqual(['sesame', 0o600])
    expect(keysIn(winner.state).filter((key) => keysIn(first.state).includes(key))).toEqual([])

    Object.assign(winner.id, { region: 'sa-east' })
    await expect(winner.redeem(token)).rejects.toThrow(used)
  })

  it('gives no more than it was made for, and a refusal does not use it up', async () => {
    await using cluster = await KeptCluster.start()
    await cluster.machine('eu-west/h1').redeem(await cluster.token({ kind: 'region' }))
    const host: Grant = { kind: 'host', region: 'us-east', server: false }
    const cases: [Grant, name: string, witness: boolean, refusal: string][] = [
      [{ kind: 'region' }, 'us-east/h1', false, 'us-east exists, and the token is for a new one'],
      [{ kind: 'region' }, 'us-east/h9', false, 'us-east exists'],
      [{ kind: 'region' }, 'eu-west/h2', false, 'another machine has enrolled as eu-west/h1'],
      [{ kind: 'witness' }, 'us-east', true, 'us-east exists'],
      [{ kind: 'witness' }, 'us-west', false, 'the token is only for a witness'],
      [host, 'us-east/h1', false, 'us-east/h1 exists'],
      [host, 'eu-west/h2', false, 'only for a new host of us-east'],
      [host, 'us-east', false, 'only for a new host of us-east'],
    ]
    for (const [grant, name, witness, refusal] of cases) {
      await expect(cluster.machine(name).redeem(await cluster.token(grant), witness)).rejects.toThrow(refusal)
    }
    const [token, witness] = [await cluster.token({ kind: 'witness' }), cluster.machine('us-west')]
    await expect(witness.redeem(token, false)).rejects.toThrow('only for a witness')
    await witness.redeem(token)
    expect([authoritiesIn(witness.dir), existsSync(join(witness.state, 'postgres'))]).toEqual([[], false])
    await expect(cluster.token({ kind: 'region' }, undefined, witness)).rejects.toThrow('run the command on us-east/h1')

    cluster.topology = cluster.whole
    const ofHost = await cluster.token({ kind: 'machine', region: 'us-east', host: 'h2' })
    await expect(cluster.machine('eu-west/h1').redeem(ofHost)).rejects.toThrow('is for us-east/h2, not for eu-west/h1')
    const stranger = cluster.machine('ap-south')
    await initCerts(stranger.dir, cluster.whole, Date.now())
    await expect(stranger.redeem(await cluster.token({ kind: 'region' }))).rejects.toThrow('root of another cluster')
  })

  it('that is cut, wrong, expired or revoked says so, and the port is open only while one exists', async () => {
    await using cluster = await KeptCluster.start()
    const isOpen = () => tcpOpen(cluster.whole.regions[0]?.hosts[0]?.address ?? '', cluster.whole.basePort + 3000)
    expect(await isOpen()).toBe(false)
    const token = await cluster.token({ kind: 'region' })
    for (const bad of ['', 'mrd1_', token.slice(0, -3), token.slice(5), `${token}AAAA`]) {
      await expect(lookAtCluster(bad)).rejects.toThrow('this is not a whole token')
    }
    const wrong = tokenText({ ...parseToken(token), secret: '00'.repeat(20) })
    await expect(lookAtCluster(wrong)).rejects.toThrow('does not know this token')
    // A joiner that believes in a later end gains nothing.
    const short = parseToken(await cluster.token({ kind: 'region' }, 1))
    await expect(lookAtCluster(tokenText(short))).rejects.toThrow('the token expired at')
    const longer = tokenText({ ...short, untilMs: short.untilMs + 60_000 })
    await expect(lookAtCluster(longer)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await expect(cluster.token({ kind: 'region' }, 3_600_001)).rejects.toThrow('at most 1h')

    await revokeMachine(cluster.first.state, undefined)
    await waitFor('the port to close', async () => !(await isOpen()))
  })

  it('is sent only to a port whose certificate the pinned root has signed for that purpose', async () => {
    await using cluster = await KeptCluster.start()
    const token = parseToken(await cluster.token({ kind: 'region' }))
    const [root, authority] = await Promise.all([
      readCredential(join(cluster.first.dir, 'root')),
      readCredential(join(cluster.first.dir, 'authorities/us-east-regional')),
    ])
    const sameName = await newRoot('shop', { nowMs: Date.now(), lifeMs: 3_600_000 })
    const others = [
      await machineCredential(newKey(), JOIN_PORT_NAME, sameName),
      await machineCredential(newKey(), JOIN_PORT_NAME, { ...sameName, certificate: root.certificate }),
      await machineCredential(newKey(), JOIN_PORT_NAME, authority),
      authority,
    ]
    const received: unknown[] = []
    for (const { key, certificate } of others) {
      const [port, credential] = [await freePort(), { key, certificate: certificate + root.certificate }]
      const admit = () => Promise.resolve((request: unknown) => Promise.resolve(received.push(request)))
      await using _ = await openPort({ host: '127.0.0.1', port, credential, admit })
      const elsewhere = tokenText({ ...token, address: `127.0.0.1:${port}` })
      await expect(lookAtCluster(elsewhere)).rejects.toThrow('does not have the root that the token names')
    }
    expect(received).toEqual([])
  })
})

it('a port of a keeper has limits on size, time and connections', async () => {
  const [port, credential] = [await freePort(), await machineCredential(newKey(), 'keeper')]
  const admit = () => Promise.resolve((request: unknown) => Promise.resolve(request))
  const callee = { address: `127.0.0.1:${port}`, credential, check: () => {} }
  const openWith = (limits: object) =>
    openPort({ host: '127.0.0.1', port, credential, admit, limits: { ...EXCHANGE_LIMITS, ...limits } })
  const silent = () => connect(splitHostPort(callee.address)).resume()
  {
    await using _ = await openWith({})
    expect(await ask(callee, { a: 'ü\n' }, z.unknown())).toEqual({ a: 'ü\n' })
    const large = { a: 'x'.repeat(EXCHANGE_LIMITS.requestBytes) }
    await expect(ask(callee, large, z.unknown())).rejects.toMatchObject({ code: 'REQUEST_TOO_LARGE' })
  }
  {
    await using _ = await openWith({ connectionsPerAddress: 1 })
    await once(silent(), 'connect')
    await expect(ask(callee, {}, z.unknown())).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  }
  await using _ = await openWith({ connectionMs: 50 })
  await once(silent(), 'close')
})
