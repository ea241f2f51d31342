import { mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { output } from '../bundle/output.ts'

const MIRROR = 'http://deb.debian.org/debian'
const SUITE = 'bookworm'

interface Step {
  readonly says: string
  /** For the shell of the bare system, where `/root/meridian.deb` is the package. */
  readonly script: string
  /** With a network of its own, so that the ports are free. */
  readonly isAlone?: boolean
}

const IS_LEFT = `find / -xdev '(' -path /proc -o -path /dev -o -path /root ')' -prune -o '(' -name '*meridian*' -o -user meridian ')' -print`

const STEPS: readonly Step[] = [
  {
    says: 'the package is installed with what it depends on',
    script: 'apt-get install --yes --no-install-recommends /root/meridian.deb',
  },
  {
    says: 'its user runs three regions, and stores a key',
    isAlone: true,
    script: `
meridian region render
meridian certs init
meridian certs issue
meridian certs issue --client admin
mkdir /etc/meridian/tls
cp -r /var/lib/meridian/certs/issued/*/* /etc/meridian/tls/
chown -R meridian /etc/meridian/tls
as_user() { setpriv --reuid=meridian --regid=meridian --clear-groups --reset-env env -C / MERIDIAN_TLS=/etc/meridian/tls/admin meridian "$@"; }
for region in us-east eu-west ap-southeast; do as_user region up $region >/root/$region.log 2>&1 & done
for _ in $(seq 120); do if as_user --server 127.0.0.1:24020 keyspace create k --owner us-east; then break; fi; sleep 1; done
as_user --server 127.0.0.1:24020 range open k/
for _ in $(seq 60); do if as_user --server 127.0.0.1:24020 put k/a 1; then break; fi; sleep 1; done
test "$(as_user --server 127.0.0.1:24020 get k/a)" = 1`,
  },
  {
    says: 'it is installed again, and keeps configuration and data',
    script: `
echo '# ours' >>/etc/meridian/topology.yaml
dpkg --install /root/meridian.deb
tail -n 1 /etc/meridian/topology.yaml | grep ours
test -d /var/lib/meridian/regions/us-east/us-east-n1`,
  },
  {
    says: 'it is removed, and keeps both',
    script: `
mkdir -p /etc/systemd/system/multi-user.target.wants
ln -s /usr/lib/systemd/system/meridian-region@.service /etc/systemd/system/multi-user.target.wants/meridian-region@us-east.service
apt-get remove --yes meridian
test ! -e /usr/lib/meridian
test -f /etc/meridian/topology.yaml
test -d /var/lib/meridian/regions/us-east/us-east-n1`,
  },
  {
    says: 'it is purged, and nothing is left',
    script: `apt-get purge --yes meridian; left=$(${IS_LEFT}); test -z "$left" || { echo "$left"; exit 1; }`,
  },
]

/** Why the package cannot be tried here, as `whyNoHosts` says it. Empty if it can be. */
export async function whyNoBareSystem(): Promise<string> {
  try {
    await output('unshare', ['--mount', '--pid', '--net', '--fork', 'true'])
    await output('debootstrap', ['--version'])
    await output('dpkg-deb', ['--version'])
    return ''
  } catch (error) {
    return ` (skipped: it needs root, debootstrap and dpkg-deb: ${String(error)})`
  }
}

/**
 * Installs the Debian package on a bare Debian, uses it, and removes it.
 *
 * @throws Error with what the first failing step printed last
 */
export async function installation(launcher: string, say: (text: string) => void): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'meridian-installation-'))
  try {
    say('making the package')
    await output(launcher, ['bundle', '--out', folder])
    const file = (await readdir(folder)).find((name) => name.endsWith('.deb'))
    if (file === undefined) throw new Error('meridian bundle made no Debian package')
    say(`making a bare Debian (${SUITE})`)
    const root = join(folder, 'root')
    await output('debootstrap', ['--variant=minbase', SUITE, root, MIRROR])
    await rename(join(folder, file), join(root, 'root/meridian.deb'))
    for (const { says, script, isAlone = false } of STEPS) {
      const apart = ['--mount', '--pid', '--fork', '--kill-child', ...(isAlone ? ['--net'] : [])]
      await output('unshare', [...apart, 'sh', '-euc', IN_ROOT, root, script])
      say(says)
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** `$0` is the root, `$1` the script. The end of this shell ends all processes of the script. */
const IN_ROOT = `
mount -t proc proc "$0/proc"
mount --bind /dev "$0/dev"
ip link set lo up
chroot "$0" env -i PATH="$PATH" DEBIAN_FRONTEND=noninteractive sh -euc "$1" 2>&1`
