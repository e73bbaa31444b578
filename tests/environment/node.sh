#!/bin/bash
# The node's first process: containerd and kubelet in the mount and PID namespace that it is started in. When it
# ends, all that runs on the node ends with it, and every mount is gone.
#   node.sh FOLDER CGROUP
set -e
mount --make-rshared /  # as the kubelet and containerd want it

# Their folders are the rig's: the machine's own containerd or kubelet, if it has any, keeps its own.
rm -rf "$1/run"         # a tmpfs on a real machine, and so empty after a reboot
for folder in /run/containerd /var/lib/{containerd,kubelet,cni} /var/log/{pods,containers}; do
    mkdir -p "$folder" "$1$folder"
    mount --bind "$1$folder" "$folder"
done

# The kubelet sets these for the whole machine and ends if it cannot. It gets files to write to.
for setting in vm/overcommit_memory kernel/panic kernel/panic_on_oops kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" > "$1/run/setting"
    mv "$1/run/setting" "$1/run/${setting//\//.}"
    mount --bind "$1/run/${setting//\//.}" "/proc/sys/$setting"
done

# A cgroup of the rig's own: the kubelet kills what it does not know below its root. There is one in each
# hierarchy of cgroup v1, and a new cpuset there is empty.
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir -p "/sys/fs/cgroup/$2"
else
    for hierarchy in /sys/fs/cgroup/*/; do mkdir -p "$hierarchy$2"; done
    for file in cpuset.cpus cpuset.mems; do
        cat "/sys/fs/cgroup/cpuset/$file" > "/sys/fs/cgroup/cpuset/$2/$file"
    done
fi

# As systemd does, but only after kill -9: any other end of a daemon ends the node.
run=$1/run
keep_running() {
    local code=137
    while [ $code = 137 ]; do
        "$@" &
        echo $! > "$run/${1##*/}.pid"
        wait $! && code=0 || code=$?
    done
}

if [ -e "$1/server/disks" ]; then  # the node is a Nova server
    mkdir -p /dev/disk/by-id
    mount --bind "$1/server/disks" /dev/disk/by-id
    unshare --net "${0%/*}/csi-node.sh" "$1/server" "$1/../../bin" &
fi
keep_running containerd --config "$1/containerd.toml" &
until [ -S /run/containerd/containerd.sock ]; do
    kill -0 $!
    sleep 0.1
done
ctr --namespace k8s.io images import "$1/pause.tar"
keep_running "$1/../../bin/kubelet" --config="$1/kubelet.json" --kubeconfig="$1/../admin.kubeconfig" \
    --hostname-override=127.0.0.1 &
wait -n
