#!/bin/bash
# Runs Kubernetes on one node, in a container without a network, until its input ends. cluster.py starts it.
# It has no kube-proxy, so only headless services work.
set -euo pipefail

address=10.88.0.1
cd /state
mkdir -p log run/containerd cni /etc/kubernetes

# The container may change only its own cgroups and network.
for cgroup in /sys/fs/cgroup /sys/fs/cgroup/*; do
    if [ ! -L "$cgroup" ] && mountpoint -q "$cgroup"; then mount -o remount,bind,rw "$cgroup"; fi
done
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir /sys/fs/cgroup/init
    while read -r process; do echo "$process" >/sys/fs/cgroup/init/cgroup.procs || true; done </sys/fs/cgroup/cgroup.procs
    sed 's/[a-z]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
# The kubelet insists on these settings of the whole machine. It reads private files instead.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
ln -sf /dev/null /dev/kmsg
# Names are not sent to the servers of the machine, which would only time out.
: >/etc/resolv.conf
ip link add pods type bridge
ip address add $address/16 dev pods
ip link set pods up
ip route add default dev pods

openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=kubernetes -addext "subjectAltName=IP:127.0.0.1,IP:$address" \
    -config /dev/null -keyout key.pem -out certificate.pem 2>log/openssl
token=$(openssl rand -hex 16)
drill_token=$(openssl rand -hex 16)
printf '%s\n' "$token,admin,admin,system:masters" "$drill_token,drills,drills" >tokens.csv
# Drills use the context `test`, which gets only the documented role.
cat >kubeconfig <<EOF
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", certificate-authority: /state/certificate.pem } }]
users: [{ name: admin, user: { token: "$token" } }, { name: drills, user: { token: "$drill_token" } }]
contexts: [{ name: admin, context: { cluster: test, user: admin } }, { name: test, context: { cluster: test, user: drills } }]
current-context: admin
EOF
cat >containerd.toml <<EOF
version = 2
root = "/state/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "lifeboat.test/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/state/cni" }
EOF
cat >cni/pods.conf <<EOF
{ "cniVersion": "0.4.0", "name": "pods", "type": "bridge", "bridge": "pods",
  "ipam": { "type": "host-local", "subnet": "10.88.0.0/16", "gateway": "$address", "routes": [{ "dst": "0.0.0.0/0" }] } }
EOF
cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
protectKernelDefaults: true
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 0%, nodefs.available: 0%, imagefs.available: 0% }
EOF
cat >Corefile <<EOF
cluster.local {
    bind $address
    kubernetes {
        kubeconfig /state/kubeconfig admin
        ttl 1
    }
}
EOF

start() { "$@" >"log/$1" 2>&1 </dev/null & }
retry() {
    for _ in $(seq 120); do
        "$@" >log/retry 2>&1 && return
        sleep 1
    done
    echo "error: $* failed: $(cat log/retry)" >&2
    return 1
}
start containerd --config containerd.toml
start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \
    --initial-cluster default=http://127.0.0.1:2380
retry etcdctl endpoint health
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address --service-cluster-ip-range 10.96.0.0/16 \
    --tls-cert-file certificate.pem --tls-private-key-file key.pem --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-account-key-file key.pem --service-account-signing-key-file key.pem --service-account-issuer https://kubernetes \
    --kubelet-preferred-address-types InternalIP
retry ctr version
for image in images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --enable-hostpath-provisioner \
    --service-account-private-key-file key.pem --root-ca-file certificate.pem
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --config kubelet.yaml --kubeconfig kubeconfig --root-dir /state/kubelet --node-ip $address
start coredns -conf Corefile
kubectl create -f - >/dev/null <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: standard, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/host-path
EOF
kubectl create -f drill-role.yaml >/dev/null
kubectl create clusterrolebinding lifeboat-drills --clusterrole lifeboat-drills --user drills >/dev/null
retry kubectl wait --for condition=Ready node --all
retry kubectl get serviceaccount default
echo ready
read -r _ || true
