#!/usr/bin/env bash
# One real Kubernetes node for tests: API server, controllers, scheduler, kubelet, containerd, kube-proxy and CoreDNS,
# with Helm. It needs root on Linux with cgroup v1, and neither Docker nor an image registry.
#
#   node.sh check              say why this machine cannot run a node, if so
#   node.sh fetch              unpack the programs into $KUBE_TOOLS; installs nothing on the machine
#   node.sh up                 start an empty node in $KUBE_STATE, and wait until it is ready
#   node.sh run COMMAND...     run kubectl, helm, ctr or anything else beside the node
#   node.sh image NAME FOLDER  make an image of a folder, and give it to the node (NAME such as localhost/app:1)
#   node.sh down               stop everything, and remove the node's cgroups
#
# The node has its own network, mount, pid, IPC, host name and cgroup namespaces. Its network has no way out, /run is
# empty, and its cgroups lie below those of the caller, whose limits therefore hold. It changes no setting of the machine.
set -euo pipefail

SELF=$(readlink -f "$0")
TOOLS=${KUBE_TOOLS:?} STATE=${KUBE_STATE:?}
VERSION=1.34.3 NODE_IP=10.244.0.1 PODS=10.244.0.0/24 SERVICES=10.96.0.0/24 DNS_IP=10.244.0.1
API_PORT=31443 VOLUMES=40
CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
export PATH=$TOOLS/bin:$TOOLS/conda/bin:$PATH KUBECONFIG=$STATE/admin.conf KUBECACHEDIR=$STATE/cache
export HELM_CACHE_HOME=$STATE/helm HELM_CONFIG_HOME=$STATE/helm HELM_DATA_HOME=$STATE/helm

fail() { echo "node.sh: $*" >&2; exit 2; }
await() { # SECONDS COMMAND...
  local end=$((SECONDS + $1)); shift
  until "$@" >/dev/null 2>&1; do ((SECONDS < end)) || fail "gave up waiting for: $* (logs: $STATE/log)"; sleep 1; done
}

check() {
  for each in "${CONTROLLERS[@]}"; do
    [[ -w /sys/fs/cgroup/$each && ! -L /sys/fs/cgroup/$each ]] || fail "it needs root, and cgroup v1 with a hierarchy for each controller"
  done
  for each in micromamba apt-get go openssl ip nsenter; do command -v "$each" >/dev/null || fail "it needs $each"; done
  unshare --net --mount --pid --cgroup --fork sh -c 'ip link add pods type bridge && test -e /proc/sys/net/bridge' ||
    fail "it needs namespaces, and a bridge with netfilter"
}

fetch() {
  [[ ! -x $TOOLS/bin/ip6tables-restore ]] || return 0
  mkdir -p "$TOOLS"/{debs,debian,bin}
  [[ -x $TOOLS/conda/bin/kubelet ]] || micromamba create -q -y -p "$TOOLS/conda" --override-channels -c conda-forge \
    kubernetes-{server,node,client}=$VERSION kubernetes-helm=4.2.0 coredns=1.8.4 cni-plugins=1.3.0 runc=1.4.1
  cd "$TOOLS/debs"
  mkdir -p apt/{lists,cache/archives}/partial
  local apt=(apt-get -qq -o "Dir::State::lists=$PWD/apt/lists" -o "Dir::Cache=$PWD/apt/cache")
  "${apt[@]}" update
  "${apt[@]}" download containerd etcd-server busybox-static iptables libip{4,6}tc2 libxtables12 libnftnl11 \
    libnfnetlink0 libnetfilter-conntrack3 libmnl0
  for each in *.deb; do dpkg -x "$each" ../debian; done
  ln -sf "$TOOLS"/debian/usr/bin/{containerd,containerd-shim-runc-v2,ctr,etcd} "$TOOLS/bin/"
  local lib; lib=$(dirname "$TOOLS"/debian/usr/lib/*/xtables)
  for each in ip{,6}tables{,-save,-restore}; do
    printf '#!/bin/sh\nLD_LIBRARY_PATH=%s XTABLES_LIBDIR=%s exec %s %s "$@"\n' \
      "$lib" "$lib/xtables" "$TOOLS/debian/usr/sbin/xtables-nft-multi" "$each" >"$TOOLS/bin/$each"
    chmod +x "$TOOLS/bin/$each"
  done
}

certificates() {
  mkdir pki; cd pki
  local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 7)
  openssl req -x509 "${key[@]}" -subj /CN=test-node -keyout ca.key -out ca.crt
  issue() {
    openssl req -x509 "${key[@]}" -CA ca.crt -CAkey ca.key -subj "$2" -keyout "$1.key" -out "$1.crt" \
      -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:127.0.0.1,IP:$NODE_IP,IP:10.96.0.1,DNS:kubernetes.default.svc"
  }
  issue server /CN=server
  issue admin /O=system:masters/CN=admin
  openssl genrsa -out accounts.key 2048
  cd ..
}

configuration() {
  cat >admin.conf <<END
{ apiVersion: v1, kind: Config, current-context: node,
  clusters: [{ name: node, cluster: { server: "https://127.0.0.1:$API_PORT", certificate-authority: $STATE/pki/ca.crt } }],
  users: [{ name: admin, user: { client-certificate: $STATE/pki/admin.crt, client-key: $STATE/pki/admin.key } }],
  contexts: [{ name: node, context: { cluster: node, user: admin } }] }
END
  sed -i '1i ---' admin.conf
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  disable_apparmor = true
  # Asks for no protection from the OOM killer, which needs CAP_SYS_RESOURCE.
  restrict_oom_score_adj = true
  cni = { bin_dir = "$TOOLS/conda/lib/cni", conf_dir = "$STATE/cni" }
END
  mkdir cni
  cat >cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "ranges": [[{ "subnet": "$PODS", "gateway": "$NODE_IP" }]] } }] }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $NODE_IP
authentication: { x509: { clientCAFile: $STATE/pki/ca.crt } }
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failSwapOn: false
oomScoreAdj: $(cat /proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
protectKernelDefaults: true
clusterDNS: [$DNS_IP]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
END
  cat >Corefile <<END
.:53 {
  bind $DNS_IP
  errors
  # In the place of load balancers and their DNS records: NAME.NAMESPACE.example.org is the Service NAME-outside.
  rewrite stop {
    name regex ^([^.]+)\.([^.]+)\.example\.org\.$ {1}-outside.{2}.svc.cluster.local.
    answer name ^([^.]+)-outside\.([^.]+)\.svc\.cluster\.local\.$ {1}.{2}.example.org.
  }
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $STATE/admin.conf
  }
}
END
}

# The first process of the namespaces. When it ends, the kernel ends all others.
inside() {
  cd "$STATE"; hostname node
  mkdir lib log volumes kernel
  mount -t tmpfs tmpfs /run; mount --bind lib /var/lib; mount --bind log /var/log
  mount -t sysfs -o ro sysfs /sys; mount -t tmpfs tmpfs /sys/fs/cgroup
  for each in "${CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$each"; mount -t cgroup -o "${each/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$each"
  done
  # As under systemd. Otherwise each thread of the kubelet and of runc would weigh half as much as all pods together.
  mkdir /sys/fs/cgroup/cpu/system; echo $$ >/sys/fs/cgroup/cpu/system/cgroup.procs
  # The kubelet insists on these values. They belong to the whole machine, so it reads copies.
  for each in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    local copy; copy=kernel/$(basename "${each%=*}")
    echo "${each#*=}" >"$copy"; mount --bind "$copy" "/proc/sys/${each%=*}"
  done
  echo "nameserver $DNS_IP" >resolv.conf; mount --bind resolv.conf /etc/resolv.conf
  mount --make-rshared /
  ip link set lo up; ip link add pods type bridge; ip addr add "$NODE_IP/24" dev pods; ip link set pods up promisc on
  ip route add "$SERVICES" dev pods
  sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
  start() { "$@" >"log/$1.log" 2>&1 & }
  start containerd --config containerd.toml
  start etcd --data-dir etcd --logger zap --listen-peer-urls http://127.0.0.1:31380 \
    --{listen,advertise}-client-urls=http://127.0.0.1:31379
  start kube-apiserver --etcd-servers http://127.0.0.1:31379 --secure-port "$API_PORT" --advertise-address "$NODE_IP" \
    --tls-cert-file pki/server.crt --tls-private-key-file pki/server.key --client-ca-file pki/ca.crt --authorization-mode RBAC \
    --kubelet-client-certificate pki/admin.crt --kubelet-client-key pki/admin.key --kubelet-preferred-address-types InternalIP \
    --service-account-{,signing-}key-file=pki/accounts.key --service-account-issuer https://kubernetes.default.svc \
    --service-cluster-ip-range "$SERVICES" --feature-gates SizeBasedListCostEstimate=false # needs a newer etcd
  await 240 kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig admin.conf --leader-elect=false --secure-port 0 --root-ca-file pki/ca.crt \
    --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins --service-account-private-key-file pki/accounts.key
  start kube-scheduler --kubeconfig admin.conf --leader-elect=false --secure-port 0
  start kubelet --kubeconfig admin.conf --config kubelet.yaml --node-ip "$NODE_IP"
  start kube-proxy --kubeconfig admin.conf --proxy-mode iptables --cluster-cidr "$PODS" --conntrack-max-per-core 0
  start coredns -conf Corefile
  touch started
  trap exit TERM
  while :; do sleep 3600 & wait $! || true; done
}

first_pid() { pgrep -P "$(cat "$STATE/pid" 2>/dev/null || echo none)" 2>/dev/null; }
is_up() { grep -qsa "$SELF" "/proc/$(first_pid || echo none)/cmdline"; }
run() { is_up || fail "the node is not running"; nsenter -t "$(first_pid)" -n -m -p -u --wdns="$PWD" "$@"; }

image() {
  local at; at=$(mktemp -d "$STATE/image.XXXXXX")
  tar -C "$2" --owner=0 --group=0 -cf "$at/layer.tar" .
  printf '{"architecture":"%s","os":"linux","config":{"User":"65532","Env":["PATH=/usr/local/bin:/bin"],"Cmd":["sleep","inf"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(dpkg --print-architecture)" "$(sha256sum <"$at/layer.tar" | cut -c1-64)" >"$at/config.json"
  printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$1" >"$at/manifest.json"
  tar -C "$at" -c . | run ctr --namespace k8s.io images import - >/dev/null
  rm -r "$at"
}

up() {
  [[ -x $TOOLS/bin/iptables ]] || fail "run fetch first"
  ! is_up || fail "the node is running already"
  down; rm -rf "$STATE"; mkdir -p "$STATE"; cd "$STATE"
  certificates 2>/dev/null; configuration
  for each in "${CONTROLLERS[@]}"; do
    local parent; parent=/sys/fs/cgroup/$each$(grep "[:=]$each:" /proc/self/cgroup | cut -d: -f3)
    local own=${parent%/}/kube-node-$$
    mkdir "$own"; echo "$own" >>cgroups
    case $each in
      cpuset) for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$own/$file"; done ;;
      # By default, all its processes together would weigh as much as one other process.
      cpu) echo 8192 >"$own/cpu.shares" ;;
    esac
  done
  setsid bash -c 'while read -r own; do echo $$ >"$own/cgroup.procs"; done <cgroups; echo $$ >pid
    exec unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child --mount-proc bash "$0" inside' "$SELF" \
    </dev/null >node.log 2>&1 &
  await 300 test -e started
  mkdir -p pause/bin; cp "$TOOLS/debian/bin/busybox" pause/bin/
  for each in $(pause/bin/busybox --list); do [[ -e pause/bin/$each ]] || ln -s busybox "pause/bin/$each"; done
  image localhost/pause:1 pause
  {
    echo '---
{ apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer,
  metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } } }'
    for each in $(seq "$VOLUMES"); do
      mkdir "volumes/$each"
      echo "---
{ apiVersion: v1, kind: PersistentVolume, metadata: { name: v$each }, spec: { storageClassName: local, capacity: { storage: 20Gi },
  accessModes: [ReadWriteOnce], local: { path: $STATE/volumes/$each }, nodeAffinity: { required: { nodeSelectorTerms:
  [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } } } }"
    done
  } | run kubectl create -f - >/dev/null
  await 240 run kubectl wait --for=condition=Ready node/node --timeout=5s
  await 120 run kubectl get serviceaccount default
  echo "ready after $SECONDS s"
}

down() {
  if is_up; then kill -KILL "$(first_pid)"; fi
  [[ -f $STATE/cgroups ]] || return 0
  while read -r own; do
    [[ ! -d $own ]] || await 60 find "$own" -depth -type d -delete
  done <"$STATE/cgroups"
  rm -f "$STATE/cgroups" "$STATE/pid"
}

case ${1:-} in
  check | fetch | up | is_up | inside | run | image | down) "$@" ;;
  *) sed -n '2,13s/^# \{0,1\}//p' "$SELF"; exit 2 ;;
esac
