/** CloudNativePG without a registry: its operator is built from source, and its database image is made of packages. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { TOOLS } from './node.ts'
import type { KubernetesNode } from './node.ts'

const [MODULE, VERSION] = ['github.com/cloudnative-pg/cloudnative-pg', '1.30.2']
const OPERATOR_IMAGE = `localhost/cloudnative-pg:${VERSION}`
export const POSTGRES_IMAGE = 'localhost/postgresql:18'
/** Has the folder `bin`. */
export const POSTGRES = join(TOOLS, 'postgresql-18')

const run = promisify(execFile)

export async function installCloudNativePg(node: KubernetesNode): Promise<void> {
  const { manager, manifest } = await obtain()
  await node.run(`
    rm -rf images; mkdir -p images/operator/operator images/postgres/{etc,usr/local}
    cp '${manager}' images/operator/operator/manager_$(dpkg --print-architecture)
    (cd images/operator; ln -s operator/manager_* manager)
    cp -a node/pause/bin images/postgres/
    cp -rP --parents '${POSTGRES}' images/postgres/
    ln -s '${POSTGRES}/bin' images/postgres/usr/local/bin
    cp -L --parents $(ldd '${POSTGRES}'/bin/{postgres,psql} | grep -oP '(?<=\\s)/(usr/)?lib\\S+' | sort -u) images/postgres/
    echo postgres:x:26:26::/var/lib/postgresql:/bin/sh >images/postgres/etc/passwd
    chmod -R a+rX images`)
  await node.script('image', OPERATOR_IMAGE, 'images/operator')
  await node.script('image', POSTGRES_IMAGE, 'images/postgres')
  await writeFile(join(node.folder, 'operator.yaml'), forOneNode(await readFile(manifest, 'utf8')))
  await node.run(`
    rm -r images
    kubectl apply --server-side --filename operator.yaml
    kubectl rollout status --namespace cnpg-system deployment/cnpg-controller-manager --timeout 5m`)
}

async function obtain(): Promise<{ readonly manager: string; readonly manifest: string }> {
  const GOBIN = join(TOOLS, `cloudnative-pg-${VERSION}`)
  const [manager, options] = [join(GOBIN, 'manager'), { env: { ...process.env, GOBIN, CGO_ENABLED: '0' } }]
  // Without optimization, it builds much faster.
  const build = ['install', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w', `${MODULE}/cmd/manager@v${VERSION}`]
  if (!existsSync(manager)) await run('go', build, options)
  const conda = ['create', '--yes', '--prefix', POSTGRES, '--override-channels', '--channel', 'conda-forge']
  if (!existsSync(join(POSTGRES, 'bin/initdb'))) await run('micromamba', [...conda, 'postgresql=18'])
  const { stdout } = await run('go', ['mod', 'download', '-json', `${MODULE}@v${VERSION}`], options)
  return { manager, manifest: join((JSON.parse(stdout) as { Dir: string }).Dir, `releases/cnpg-${VERSION}.yaml`) }
}

/** With our image, and without what ends the operator on a busy machine. */
function forOneNode(manifest: string): string {
  const text = manifest
    .replaceAll(/\S+\/cloudnative-pg:[\d.]+$/gm, OPERATOR_IMAGE)
    .replace('- --leader-elect\n', '- --leader-elect=false\n')
  const documents = parseAllDocuments(text)
  const deployment = documents.find((each) => each.get('kind') === 'Deployment')
  for (const key of ['imagePullPolicy', 'resources', 'livenessProbe', 'startupProbe'])
    deployment?.deleteIn(['spec', 'template', 'spec', 'containers', 0, key])
  return documents.map(String).join('')
}
