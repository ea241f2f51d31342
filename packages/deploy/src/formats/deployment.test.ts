import { spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { initCerts, issueCerts } from '../certs/certs-folder.ts'
import { writeRendered } from '../rendered-folder.ts'
import { parseTopology } from '../topology-file.ts'
import { renderDeployment } from './deployment.ts'
import { SANDBOX } from './systemd.ts'

const topology = parseTopology(
  `
name: w
wan: wan/aws.yaml
regions:
  - id: a
    zones: [x, y, z]
    hosts:
      - { name: h1, address: 10.0.0.1, zone: x }
      - { name: h2, address: db2.example.org, listen: 0.0.0.0, zone: y }
      - { name: h3, address: "2001:db8::1", zone: z }
  - { id: b, zones: [x], address: 10.0.1.1, listen: 10.0.1.1 }
  - { id: c, zones: [x], witness: true }
`,
  't',
)
const files = (format: string) => renderDeployment(topology, format)
const read = (format: string, path: string): string => files(format).get(path) ?? ''
const objectsIn = (path: string, all = files('kustomize')) =>
  parseAllDocuments(all.get(path) ?? '').map((document) => document.toJS())

const MACHINES = ['a/h1', 'a/h2', 'a/h3', 'b', 'c']
/** The processes of host h1, in start order. */
const ON_H1 = ['a-etcd-global', 'a-h1-etcd-1', 'a-h1-nats', 'a-h1-s1', 'a-h1-n1']

it('refuses an unknown format with those that exist', () => {
  expect(() => files('helm')).toThrow('"helm" is not a format; use systemd, compose, kustomize')
})

describe('systemd', () => {
  it('has a unit for each process, after those that it needs, and one target', () => {
    const units = [...files('systemd').keys()].filter((path) => /^a\/h1\/.*\.service$/.test(path))
    expect(units).toEqual([...ON_H1, 'a-h1-certs'].map((name) => `a/h1/meridian-${name}.service`))
    for (const unit of units) expect(files('systemd').get(unit)).toContain('WantedBy=meridian-a-h1.target\n')
    const server = read('systemd', 'a/h1/meridian-a-h1-s1.service')
    expect(server).toContain('After=network-online.target meridian-a-etcd-global.service meridian-a-h1-etcd-1.service')
    expect(server).toContain('--config /etc/meridian/a/h1/meridian.yaml --id a-h1-s1 --data /var/lib/meridian/')
    // Nodes of one region start together.
    expect(read('systemd', 'b/meridian-b-n3.service')).not.toContain('b-n2.service')
  })

  it('renews certificates before the processes start, on a machine that has enrolled', () => {
    const keeper = read('systemd', 'a/h1/meridian-a-h1-certs.service')
    expect(keeper).toContain(`Before=${ON_H1.map((name) => `meridian-${name}.service`).join(' ')}\n`)
    expect(keeper).toMatch(/^ExecStartPre=-.* certs keep a --host h1 .* --once$/m)
    expect(keeper).toContain('ReadWritePaths=-/etc/meridian/tls\n')
    expect(read('systemd', 'b/meridian-b-certs.service')).toContain(' certs keep b --state ')
  })

  it('has a watchdog for the processes that report to it', () => {
    expect(read('systemd', 'a/h1/meridian-a-h1-n1.service')).toContain('WatchdogSec=60\n')
    expect(read('systemd', 'a/h1/meridian-a-h1-nats.service')).not.toContain('WatchdogSec')
  })

  it('has the sandbox of the Debian package', () => {
    const unit = new URL('../../../../tools/bundle/debian/meridian-region@.service', import.meta.url)
    expect(readFileSync(unit, 'utf8')).toContain(SANDBOX)
  })
})

it('compose has a service for each process, on the network of the machine', () => {
  const { services } = parse(read('compose', 'a/h1/compose.yaml'))
  expect(Object.keys(services)).toEqual(ON_H1)
  expect(services['a-h1-etcd-1'].environment).toMatchObject({ ETCD_NAME: 'a-h1-etcd-1' })
  expect(services['a-h1-n1']).toMatchObject({ network_mode: 'host', depends_on: ON_H1.slice(0, 4) })
  const certificate = '/etc/meridian/tls/a-h1-n1'
  expect(services['a-h1-n1'].volumes).toContain(`${certificate}:${certificate}:ro`)
})

/** The arguments of the health probe for the processes of h1. */
const READY_ON_H1 = [
  '/etc/meridian/tls/a-etcd-global 10.0.0.1:24000 /readyz',
  '/etc/meridian/tls/a-h1-etcd-1 10.0.0.1:24010 /readyz',
  '/etc/meridian/tls/a-h1-nats 10.0.0.1:24002 tcp',
  '/etc/meridian/tls/a-h1-s1 127.0.0.1:24028 /readyz',
  '/etc/meridian/tls/a-h1-n1 127.0.0.1:27040 /readyz',
]

it('compose checks the health of every service', () => {
  const checks = (text = '') =>
    ON_H1.map((name): string => parse(text).services[name].healthcheck.test.slice(3).join(' '))
  expect(checks(read('compose', 'a/h1/compose.yaml'))).toEqual(READY_ON_H1)
  const plain = renderDeployment({ ...topology, tls: undefined }, 'compose').get('a/h1/compose.yaml')
  expect(checks(plain)).toEqual(READY_ON_H1.map((each) => each.replace(/^\S+/, '-')))
})

it('kustomize has a StatefulSet for each process, on the node of its machine', () => {
  const sets = objectsIn('a/h1/processes.yaml')
  expect(sets.map(({ metadata }) => metadata.name)).toEqual(ON_H1)
  for (const { spec } of sets) {
    expect(spec.updateStrategy).toEqual({ type: 'OnDelete' })
    expect(spec.template.spec.nodeSelector).toEqual({ 'meridian/machine': 'a-h1' })
    const { volumes, containers } = spec.template.spec
    expect(volumes).toContainEqual({ name: 'tls', secret: { secretName: `${spec.serviceName}-tls` } })
    expect(containers[0].volumeMounts).toContainEqual({
      name: 'tls',
      mountPath: `/etc/meridian/tls/${spec.serviceName}`,
      readOnly: true,
    })
  }
  const probes = sets.map(
    ({ spec }) => spec.template.spec.containers[0].livenessProbe?.exec.command.at(-1).split(':')[1],
  )
  expect(probes).toEqual([undefined, undefined, undefined, '24028', '27040'])
})

describe('kustomize', () => {
  it('gives each pod resources, a priority, a Service and a readiness probe, and no token', () => {
    const [priority] = objectsIn('a/h1/priority.yaml')
    const services = objectsIn('a/h1/services.yaml')
    for (const [i, { spec }] of objectsIn('a/h1/processes.yaml').entries()) {
      const pod = spec.template.spec
      expect(pod).toMatchObject({ priorityClassName: priority.metadata.name, automountServiceAccountToken: false })
      const { resources, readinessProbe } = pod.containers[0]
      expect(resources).toEqual({
        requests: { cpu: expect.any(String), memory: expect.any(String) },
        limits: { memory: expect.any(String) },
      })
      const { exec, tcpSocket } = readinessProbe
      expect(READY_ON_H1[i]).toContain(exec?.command.slice(2).join(' ') ?? `${tcpSocket.host}:${tcpSocket.port} tcp`)
      expect(services[i]).toMatchObject({
        metadata: { name: spec.serviceName },
        spec: { selector: spec.selector.matchLabels, publishNotReadyAddresses: true },
      })
      const http = spec.serviceName === 'a-h1-s1' ? [{ name: 'http', port: 27_020 }] : []
      expect(services[i].spec.ports).toMatchObject([{ name: 'clients' }, ...http])
    }
  })

  it('can be applied over running StatefulSets, without cert-manager, and for several machines at once', () => {
    for (const { metadata, spec } of objectsIn('a/h1/processes.yaml')) {
      const matchLabels = { 'app.kubernetes.io/name': 'meridian', 'app.kubernetes.io/instance': metadata.name }
      expect(spec.selector).toEqual({ matchLabels })
    }
    const all = files('kustomize')
    const objects = MACHINES.flatMap((machine) =>
      objectsIn(`${machine}/kustomization.yaml`, all)[0].resources.flatMap((file: string) =>
        objectsIn(`${machine}/${file}`, all),
      ),
    )
    expect(new Set(objects.map(({ kind }) => kind))).toEqual(new Set(['PriorityClass', 'Service', 'StatefulSet']))
    expect(new Set(objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`)).size).toBe(objects.length)
  })

  it('has one disruption budget for each pod, which lets a machine go only if its region serves without it', () => {
    const all = files('kustomize')
    const budgets = objectsIn('disruption-budgets.yaml', all)
    expect(Object.fromEntries(budgets.map(({ metadata, spec }) => [metadata.name, spec.maxUnavailable]))).toEqual({
      'meridian-etcd-global': 1,
      ...Object.fromEntries(['etcd', 'nats', 'server', 'node'].map((role) => [`meridian-a-${role}`, 1])),
      ...Object.fromEntries(['etcd', 'nats', 'server', 'node'].map((role) => [`meridian-b-${role}`, 0])),
    })
    for (const { metadata, spec: set } of MACHINES.flatMap((each) => objectsIn(`${each}/processes.yaml`, all))) {
      const { labels } = set.template.metadata
      const own = budgets.filter(({ spec }) =>
        Object.entries(spec.selector.matchLabels).every(([label, value]) => labels[label] === value),
      )
      expect(own, metadata.name).toHaveLength(1)
    }
  })

  it('asks cert-manager for the certificates that `certs issue` makes, from the same CAs', async () => {
    await using dir = await tempDir('cert-manager-')
    await initCerts(dir.path, topology, Date.now())
    const issued = await issueCerts(dir.path, topology, undefined, { nowMs: Date.now(), lifeMs: 3_600_000 })
    const all = files('kustomize')
    const objects = ['a', 'b', 'c'].flatMap((region) => objectsIn(`${region}/certificates.yaml`, all))
    const named = (kind: string, name: string) =>
      objects.find((each) => each.kind === kind && each.metadata.name === name)
    const certificateIn = (...path: string[]) => new X509Certificate(readFileSync(join(...path)))
    expect(objects.filter(({ kind }) => kind === 'Certificate')).toHaveLength(issued.length)
    for (const { folder, identity } of issued) {
      const made = certificateIn(folder, 'tls.crt')
      const { spec } = named('Certificate', basename(folder))
      expect(spec).toMatchObject({ secretName: `${basename(folder)}-tls`, uris: [identity] })
      expect(spec.usages).toEqual(expect.arrayContaining(['server auth', 'client auth']))
      expect(made.subject).toBe(`CN=${spec.commonName}`)
      expect(made.subjectAltName?.match(/(?<=DNS:)[^,]+/g)).toEqual(spec.dnsNames)
      expect(made.subjectAltName?.match(/IP Address:/g)).toHaveLength(spec.ipAddresses.length)
      for (const address of spec.ipAddresses) expect(made.checkIP(address)).toBeDefined()
      const { secretName } = named('Issuer', spec.issuerRef.name).spec.ca
      expect(made.checkIssued(certificateIn(dir.path, 'authorities', secretName.replace(/-ca$/, '.crt')))).toBe(true)
    }
    expect(renderDeployment({ ...topology, tls: undefined }, 'kustomize').has('a/certificates.yaml')).toBe(false)
  })
})

/** The arguments with which a program checks the files of one machine. */
const CHECKS: [format: string, program: string, args: (folder: string, names: readonly string[]) => string[]][] = [
  [
    'systemd',
    'systemd-analyze',
    (folder, names) => [
      'verify',
      ...names.filter((name) => name.startsWith('meridian-')).map((name) => join(folder, name)),
    ],
  ],
  ['compose', 'docker-compose', (folder) => ['--file', join(folder, 'compose.yaml'), 'config', '--quiet']],
  ['kustomize', 'kubectl', (folder) => ['kustomize', folder]],
]

describe.each(CHECKS)('%s', (format, program, argsFor) => {
  const skipped = spawnSync(program, ['--help']).error === undefined ? '' : ` (skipped: no ${program})`
  it.skipIf(skipped !== '')(`is accepted by ${program}${skipped}`, async () => {
    await using folder = await tempDir('deployment-')
    await writeRendered(folder.path, files(format))
    for (const machine of MACHINES.map((each) => join(folder.path, each))) {
      const { stderr } = spawnSync(program, argsFor(machine, await readdir(machine)), { encoding: 'utf8' })
      // Meridian is not installed here.
      const complaints = stderr
        .split('\n')
        .filter((line) => !/Command \/usr\/lib\/meridian\S+ is not executable/.test(line))
      expect(complaints).toEqual([''])
    }
  })
})

describe('names that YAML could read as something else', () => {
  const LABELS = ['007', '0x1f', '1e3', '1_000', '0O17', '2024-01-01', 'no', 'null', 'true', '1.10']
  const odd = parseTopology(
    `
name: off
wan: wan/aws.yaml
regions:
  - id: no
    displayName: 007
    zones: [on, null, y]
    hosts:
      - { name: yes, address: 10.0.0.1, zone: on, labels: { l0: 007, l1: 0x1f, l2: 1e3, l3: 1_000 } }
      - { name: n, address: 10.0.0.2, zone: null, labels: { l0: 0O17, l1: 2024-01-01, l2: no, l3: null } }
      - { name: false, address: 10.0.0.3, zone: y, labels: { l0: true, l1: 1.10, l2: a, l3: b } }
  - { id: on, displayName: 2024-01-01, zones: [x] }
  - { id: true, displayName: "1:30", zones: [x] }
`,
    't',
  )

  it('are read as they are written', () => {
    expect(odd.regions.map(({ id, displayName }) => `${id} ${displayName}`)).toEqual([
      'no 007',
      'on 2024-01-01',
      'true 1:30',
    ])
    const labels = ['yes', 'n', 'false'].flatMap((host) => {
      const { local } = parse(renderDeployment(odd, 'compose').get(`no/${host}/meridian.yaml`) ?? '')
      return Object.values(local.nodes[0].labels)
    })
    expect(labels).toEqual([...LABELS, 'a', 'b'])
  })

  it.each(['compose', 'kustomize'])('are the same for a reader of YAML 1.1 in the files of %s', (format) => {
    const texts = [...renderDeployment(odd, format)].filter(([path]) => path.endsWith('.yaml'))
    expect(texts.length).toBeGreaterThan(5)
    for (const [path, text] of texts) {
      const valuesAs = (version: '1.1' | '1.2') => parseAllDocuments(text, { version }).map((each) => each.toJS())
      expect(valuesAs('1.1'), path).toEqual(valuesAs('1.2'))
      expect(text).not.toContain(': 0O17')
    }
  })
})
