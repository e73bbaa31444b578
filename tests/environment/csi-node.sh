#!/bin/bash
# The node side of the Cinder CSI driver. node.sh starts it in a network namespace of its own, so that the address of
# OpenStack's metadata service exists only there.
#   csi-node.sh SERVER_FOLDER PROGRAMS_FOLDER
set -e
ip link set lo up
ip address add 169.254.169.254/32 dev lo
python3 -m http.server --directory "$1" 80 &
until curl --silent --noproxy '*' --output /dev/null http://169.254.169.254/; do
    kill -0 $!
    sleep 0.1
done

driver=cinder.csi.openstack.org
socket=/var/lib/kubelet/plugins/$driver/csi.sock
mkdir -p "${socket%/*}" /var/lib/kubelet/plugins_registry
rm -f $socket
"$2/cinder-csi-plugin" --endpoint=unix://$socket --cloud-config="$1/cloud.conf" --provide-controller-service=false &
until [ -S $socket ]; do
    kill -0 $!
    sleep 0.1
done
"$2/csi-registrar" $driver $socket &
wait -n
