import { randomUUID } from 'node:crypto'
import { waitFor } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { Application } from '../../support/kubernetes/application.ts'
import { installCloudNativePg } from '../../support/kubernetes/cloudnative-pg.ts'
import { example } from '../../support/kubernetes/page.ts'
import { OURS } from '../../support/kubernetes/regions.ts'
import {
  ALL,
  entries,
  INSTALL,
  isNoEndOfSession,
  node,
  regions,
  SCHEMA,
  STEP_MS_MAX,
  underWrites,
  UPGRADE,
  urls,
  us,
  useNode,
  whyNot,
  withoutTakeover,
} from '../../support/kubernetes/suite.ts'

// Runs docs/operating/kubernetes.md on a real kubelet. The tests share one cluster, in this order. If `MERIDIAN_TEST_NODE` names a
// folder, the node lives there and stays up, so that single steps can run again with `-t`. End it with `node.sh down`.

const title = `the chart on a node${whyNot && ` (skipped: ${whyNot})`}`

describe.skipIf(whyNot !== '')(title, { timeout: STEP_MS_MAX }, () => {
  useNode()

  it('the node takes the image', () => regions.build())

  it('CloudNativePG starts', () => installCloudNativePg(node))

  it('the databases start in restricted namespaces', async () => {
    await regions.writeFiles()
    await Promise.all([regions.prepare('us-east', 2), regions.prepare('eu-west', 1), regions.prepare('us-west', 0)])
    await regions.sql('us-east', SCHEMA)
    await expect(us('kubectl run plain --image localhost/pause:1 --dry-run=server')).rejects.toThrow('PodSecurity')
  })

  it('an install with a wrong topology or without its CAs is refused', async () => {
    const tried = (more: string): Promise<string> => us(`trap 'helm uninstall meridian' EXIT; ${INSTALL} ${more}`)
    await expect(tried('--set topology.timing.regionLease=9')).rejects.toThrow('is not a duration')
    await expect(tried('--set caSecret=none')).rejects.toThrow('store root.crt and the CAs of us-east')
  })

  it('each install ends, also that of a witness or a region that is alone', async () => {
    await regions.in('us-west', `${INSTALL}; helm uninstall meridian --wait; kubectl wait pods ${OURS} --for delete`)
    for (const region of ['eu-west', 'us-east', 'us-west']) await regions.in(region, INSTALL)
  })

  it('the database is adopted', async () => {
    await us(`${example('postgres adopt')} --yes`)
    await regions.healthy()
  })

  it('a tenant moves', async () => {
    const { failures } = await underWrites(() => us(example('tenant move')))
    expect(failures).toEqual([])
    await expect(regions.sql('us-east', insert(42, 'stray'))).rejects.toThrow('NOT_LEADER')
  })

  it('an upgrade to a new image replaces every pod', async () => {
    const tag = `next-${Date.now()}`
    await regions.useImage(tag)
    const { failures } = await withoutTakeover(async () => {
      for (const region of ALL) await regions.in(region, UPGRADE)
    })
    const images = await node.run(`kubectl get pods --all-namespaces ${OURS} -o 'jsonpath={.items[*].spec..image}'`)
    expect(new Set(images.split(' ').map((image) => image.split(':')[1]))).toEqual(new Set([tag]))
    expect(failures.filter(isNoEndOfSession)).toEqual([])
  })

  it('any one pod may be deleted', async () => {
    const { failures } = await withoutTakeover(async () => {
      for (const region of ['us-west', 'us-east']) {
        for (const pod of (await regions.in(region, `kubectl get pods ${OURS} -o name`)).split('\n')) {
          await regions.in(region, `kubectl delete ${pod}`)
          await regions.until(region, `kubectl wait ${pod} --for condition=Ready`)
        }
      }
    })
    expect(failures.filter(isNoEndOfSession)).toEqual([])
    // The proxies share a certificate, but the servers know which one has restarted.
    await regions.until('us-east', '(meridian tax tenants shop --json || true) | grep us-east-shop-proxy/shop-proxy-1')
  })

  it('an upgrade is refused while another voter is away, unless it is a repair', async () => {
    await withoutTakeover(async () => {
      await regions.in('eu-west', 'kubectl scale statefulset meridian-voter --replicas 0')
      await regions.in('eu-west', 'kubectl wait pod/meridian-voter-0 --for delete --timeout 2m')
      for (const region of ['us-east', 'us-west'])
        await expect(regions.in(region, UPGRADE)).rejects.toThrow('etcd member eu-west does not answer')
      await us(`${UPGRADE} --set repair=true`)
      await regions.in('eu-west', 'kubectl scale statefulset meridian-voter --replicas 1')
    })
  })

  it('an upgrade is refused with another region or domain, and during a transfer', async () => {
    await expect(us(`REGION=eu-west; ${UPGRADE}`)).rejects.toThrow('this namespace runs us-east')
    await expect(us(`${UPGRADE} --set 'topology.regions[0].kubernetes.domain=other.example.org'`)).rejects.toThrow(
      'the domain of us-east cannot change',
    )
    let moved: Promise<unknown>
    {
      await using _ = await withoutStreams()
      await regions.sql('us-east', insert(21, 'late'))
      moved = us('meridian tenant move shop/21 --to eu-west').catch(String)
      await regions.until('us-east', 'meridian ops list | grep "us-east -> eu-west"')
      await expect(us(UPGRADE)).rejects.toThrow(/transfer \S+ is running/)
    }
    await moved
    await regions.healthy()
  })

  it('CloudNativePG switches its primary over, and its standby region copies nothing again', async () => {
    const versions = (): Promise<string> => regions.sql('eu-west', 'select xmin from organizations where id = 7')
    const before = await versions()
    const standby = await us(`kubectl get pods -l cnpg.io/instanceRole=replica -o 'jsonpath={.items[0].metadata.name}'`)
    await withoutTakeover(async () => {
      // As `kubectl cnpg promote` does.
      const status = { targetPrimary: standby, targetPrimaryTimestamp: new Date(), phase: 'Switchover in progress' }
      await us(`kubectl patch cluster/shop --subresource status --type merge --patch '${JSON.stringify({ status })}'
        kubectl wait cluster/shop --for 'jsonpath={.status.currentPrimary}=${standby}' --timeout 5m
        kubectl wait cluster/shop --for 'jsonpath={.status.phase}=Cluster in healthy state' --timeout 5m`)
      await regions.until(
        'us-east',
        `for host in $(kubectl get pods -l cnpg.io/instanceRole=replica -o 'jsonpath={.items[*].status.podIP}'); do
          PGPASSWORD=$(cat postgres) psql -h $host -U postgres shop -c "${example('pg_drop_replication_slot')}"
        done`,
      )
    })
    await regions.until('us-east', 'meridian postgres verify ' + urls('us-east', 'eu-west'))
    expect(await versions()).toBe(before)
  })

  it('the cluster heals after all pods are deleted at once', async () => {
    await underWrites(() => node.run(`kubectl delete pods --all-namespaces ${OURS}`))
  })

  it.for(['etcd-1', 'voter-0'])('the lost volume of %s is replaced', async (host) => {
    await withoutTakeover(async () => {
      await us(`kubectl delete pvc/data-meridian-${host} pod/meridian-${host}`)
      await regions.until('us-east', `kubectl logs meridian-${host} | grep 'has lost its data'`)
      await us(example('region replace').replaceAll('etcd-1', host))
    })
  })

  it('certificates renew without a restart', async () => {
    const before = await Promise.all(ALL.map((region) => regions.lives(region)))
    const withLife = async (life: string): Promise<void> => {
      await regions.changeValues((values) => values.setIn(['topology', 'tls', 'life'], life))
      for (const region of ALL) await regions.in(region, UPGRADE)
    }
    const { failures } = await withoutTakeover(async () => {
      await withLife('90s')
      const patience = { timeoutMs: 300_000, everyMs: 5000 }
      await waitFor('short lives', async () => Math.max(...(await presentedEnds())) < Date.now() + 90_000, patience)
      const firstEnd = Math.max(...(await presentedEnds()))
      await waitFor('the first ones to expire', () => Date.now() > firstEnd, patience)
      expect(Math.min(...(await presentedEnds()))).toBeGreaterThan(firstEnd)
      await withLife('168h')
    })
    expect(failures).toEqual([])
    expect(await Promise.all(ALL.map((region) => regions.lives(region)))).toEqual(before)
  })

  it('a region that is scaled to zero is taken over, and lists its lost transactions when it returns', async () => {
    await regions.until('us-east', 'meridian range policy shop --max-lag any')
    const [kept, lost] = [randomUUID(), randomUUID()]
    await regions.sql('eu-west', insert(42, kept))
    await waitFor('the standby', async () => (await entries('us-east', 42)).has(kept), { everyMs: 500 })
    {
      await using _ = await withoutStreams()
      await regions.sql('eu-west', insert(42, lost))
      await regions.in('eu-west', `kubectl scale statefulsets ${OURS} --replicas 0`)
      const taken = (): Promise<boolean> => regions.sql('us-east', insert(42, 'taken')).then(() => true)
      await waitFor('the takeover', taken, { timeoutMs: 300_000, everyMs: 2000 })
      await expect(regions.sql('eu-west', insert(42, 'stray'))).rejects.toThrow('NO_REGION_LEASE')
      using application = new Application(node, 'us-east', 42)
      await application.settled()
    }
    // It finds its volumes again.
    await regions.in('eu-west', `helm uninstall meridian --wait; ${INSTALL}`)
    const list = '(meridian quarantine list shop/42 --json || test $? = 6)'
    await regions.until('us-east', `${list} | grep ${lost}`)
    expect(await us(list)).not.toContain(kept)
    expect(await entries('us-east', 42)).not.toContain(lost)
  })

  it('a region joins, and no pod of the others restarts', async () => {
    const before = await Promise.all(ALL.map((region) => regions.lives(region)))
    await regions.changeValues((values) => {
      const like = JSON.stringify(values.getIn(['topology', 'regions', 1])).replaceAll('eu-west', 'ap-south')
      values.addIn(['topology', 'regions'], { ...(JSON.parse(like) as object), voter: false })
    })
    await us(example('certs init').split('\n')[0] ?? '')
    await regions.prepare('ap-south', 1)
    await underWrites(async () => {
      await regions.in('ap-south', INSTALL)
      const adopt = /meridian postgres adopt.*/s.exec(example('postgres adopt'))?.[0] ?? ''
      await us(`${adopt.replace('eu-west', 'eu-west,ap-south')} --yes`)
      // With four regions on two cores, a server may need more than 3 s to answer. The hook then says to try again.
      for (const region of ALL) await regions.until(region, UPGRADE)
      await us(example('region join'))
      await regions.healthy()
      await regions.until('us-east', 'meridian tenant move shop/43 --to ap-south --dry-run')
      await us('meridian tenant move shop/43 --to ap-south')
    })
    using application = new Application(node, 'ap-south', 43)
    await application.settled()
    expect(await entries('ap-south', 43)).toContain(application.writes.at(-5)?.entry)
    expect(await Promise.all(ALL.map((region) => regions.lives(region)))).toEqual(before)
  })
})

const insert = (tenant: number, entry: string): string =>
  `insert into orders (organization_id, entry) values (${tenant}, '${entry}')`

/** Drops the packets between the databases of two regions, in the node's own network. */
async function withoutStreams(): Promise<AsyncDisposable> {
  const addresses = `kubectl get pods -l cnpg.io/podRole=instance -o 'jsonpath={.items[*].status.podIP}' | tr ' ' ,`
  const [a, b] = await Promise.all([us(addresses), regions.in('eu-west', addresses)])
  const rules = async (verb: string): Promise<void> =>
    void (await node.run(
      `iptables ${verb} FORWARD -s ${a} -d ${b} -j DROP; iptables ${verb} FORWARD -s ${b} -d ${a} -j DROP`,
    ))
  await rules('--insert')
  return { [Symbol.asyncDispose]: () => rules('--delete') }
}

/** When the certificates expire that one listener of each kind presents. */
async function presentedEnds(): Promise<number[]> {
  const listeners = [
    'voter-0.us-west.svc.cluster.local:24000',
    'etcd-0.us-east.svc.cluster.local:24010',
    'server-0.eu-west.svc.cluster.local:24020',
    'shop-agent-0.us-east.svc.cluster.local:24036',
    'shop-proxy-0.us-east.svc.cluster.local:24006 -starttls postgres',
  ]
  const lines = listeners.map(
    (each) => `(openssl s_client -connect meridian-${each} || true) | openssl x509 -noout -enddate`,
  )
  return (await node.run(lines.join('\n'))).split('\n').map((line) => Date.parse(line.replace('notAfter=', '')))
}
