import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import { waitFor } from '@meridian/testkit'
import { RELEASE } from '@meridian/topology'
import { parse, parseDocument } from 'yaml'
import type { Document } from 'yaml'
import { writeImage } from '../../../tools/bundle/image.ts'
import { makeTree } from '../../../tools/bundle/tree.ts'
import { unpackPrevious } from '../installations.ts'
import { previousRelease } from '../previous-release.ts'
import { POSTGRES, POSTGRES_IMAGE } from './cloudnative-pg.ts'
import type { KubernetesNode } from './node.ts'
import { example } from './page.ts'

export const OURS = '--selector app.kubernetes.io/name=meridian,app.kubernetes.io/component!=gate'
export const REPOSITORY = 'docker.io/library/meridian'

/** Regions as the manual makes them, each in a namespace of one node. All state is in the node's folder. */
export class Regions {
  readonly #node: KubernetesNode

  constructor(node: KubernetesNode) {
    this.#node = node
  }

  /** Runs commands with the region as the context of kubectl and Helm. */
  in(region: string, commands: string): Promise<string> {
    return this.#node.run(`export REGION=${region} KUBECONFIG=$PWD/${region}.conf PATH=$HOME/pg:$PATH\n${commands}`)
  }

  /** The same, again until they succeed. */
  async until(region: string, commands: string): Promise<void> {
    await waitFor(commands, () => this.in(region, commands).then(() => true), { timeoutMs: 300_000, everyMs: 3000 })
  }

  /** As the superuser, at the primary. */
  sql(region: string, statements: string): Promise<string> {
    const url = `postgres://postgres@shop.${region}.example.org/shop?sslmode=require&connect_timeout=20`
    return this.in(
      region,
      `PGPASSWORD=$(cat postgres) psql -qAt -v ON_ERROR_STOP=1 '${url}' <<'END'\n${statements}\nEND`,
    )
  }

  /** Installs the program and the chart for commands, and gives the image to the node. @param commit that of an earlier release */
  async build(tag: string = RELEASE.version, commit?: string): Promise<void> {
    const { folder } = this.#node
    const [tree, scratch] = [join(folder, 'program'), await mkdtemp(join(folder, 'image-'))]
    await rm(tree, { recursive: true, force: true })
    await (commit === undefined ? makeTree(HOME, tree) : unpackPrevious(tree, commit))
    await this.#node.run(`ln -sfn '${commit === undefined ? HOME : await previousRelease(commit)}/regions' regions`)
    // So no two images share a layer.
    await writeFile(join(tree, 'tag'), tag)
    const file = await writeImage(tree, scratch, tag, '0')
    await this.#node.run(`ctr --namespace k8s.io images import '${scratch}/${file}'; rm -r '${scratch}'`)
  }

  /** Builds another image, and names it in the values. */
  async useImage(tag: string): Promise<void> {
    await this.build(tag)
    await this.changeValues((values) => values.setIn(['image', 'tag'], tag))
  }

  /** The page's values, with the local image, and without requests for more processors than one machine has. */
  async writeFiles(): Promise<void> {
    await writeFile(join(this.#node.folder, 'cluster.yaml'), example('topology:'))
    const { resources } = parse(await readFile(join(HOME, 'regions/chart/values.yaml'), 'utf8')) as {
      resources: object
    }
    await this.changeValues((values) => {
      values.set('image', { repository: REPOSITORY, pullPolicy: 'Never' })
      // The hook keeps its request. Beside four regions, it would get too little time for its TLS handshakes.
      for (const name of Object.keys(resources).filter((each) => each !== 'gate'))
        values.setIn(['resources', name, 'requests', 'cpu'], '10m')
    })
    await this.#node.run(`
      mkdir -p pg; ln -sf '${POSTGRES}'/bin/{psql,pg_*} pg/
      ${example('openssl rand')}
      ${example('certs init')}`)
  }

  async changeValues(change: (values: Document) => void): Promise<void> {
    const file = join(this.#node.folder, 'cluster.yaml')
    const values = parseDocument(await readFile(file, 'utf8'))
    change(values)
    await writeFile(file, String(values))
  }

  /** Makes the namespace, the secrets, and a database with so many servers. */
  async prepare(region: string, instances: number): Promise<void> {
    await this.in(
      region,
      `cp node/admin.conf "$KUBECONFIG"; kubectl config set-context --current --namespace $REGION
      kubectl create namespace $REGION; kubectl label namespace $REGION pod-security.kubernetes.io/enforce=restricted
      ${example('meridian-ca')}`,
    )
    if (instances === 0) return
    const database = parseDocument(example('kind: Cluster').replaceAll('us-east', region))
    const changes = { instances, imageName: POSTGRES_IMAGE, resources: { requests: { cpu: '50m' } } }
    for (const [key, value] of Object.entries(changes)) database.setIn(['spec', key], value)
    await this.in(region, example('meridian-postgres-shop'))
    // The operator's webhook may not answer yet.
    await this.until(region, `kubectl apply --filename - <<'END'\n${String(database)}END`)
    await this.in(region, 'kubectl wait cluster/shop --for condition=Ready --timeout 10m')
    // A Service forwards connections only some time after its pod is ready.
    await this.until(region, 'pg_isready --host shop.$REGION.example.org --username postgres')
  }

  /** Until all pods of ours are ready, and the cluster is well. */
  async healthy(): Promise<void> {
    const counts = `'jsonpath={range .items[*]}{.spec.replicas} {.status.readyReplicas} {.metadata.name}{"\\n"}{end}'`
    await this.until(
      'us-east',
      `kubectl get statefulsets --all-namespaces -o ${counts} | awk '$1 != $2 { print; exit 1 }'`,
    )
    await this.until('us-east', 'meridian upgrade run --dry-run; meridian status')
  }

  /** A line for each pod of ours, which changes when it is replaced or a container restarts. */
  async lives(region: string): Promise<string[]> {
    const columns = 'custom-columns=:metadata.name,:metadata.uid,:status..restartCount'
    return (await this.in(region, `kubectl get pods ${OURS} --no-headers -o ${columns}`)).split('\n')
  }
}
