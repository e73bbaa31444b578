#!/bin/sh
# Runs libvirtd, and then the command in the arguments, in the folder of a hypervisor (hypervisor.py).
# It is the first process of new mount and PID namespaces, so all guests and mounts end with it.
set -eu

# libvirt must find neither the machine's systemd, nor its cgroups, nor the sockets and guests of another libvirtd.
mount -t tmpfs tmpfs /run
if mountpoint -q /sys/fs/cgroup; then umount --lazy /sys/fs/cgroup; fi
for folder in etc var/lib var/log var/cache; do
    mkdir -p "$folder" "/$folder/libvirt"
    mount --bind "$folder" "/$folder/libvirt"
done

# libvirtd looks up its default user before it reads qemu.conf.
{ cat /etc/passwd; echo libvirt-qemu:x:0:0::/:/bin/false; } >passwd
{ cat /etc/group; echo libvirt-qemu:x:0:; } >group
mount --bind passwd /etc/passwd
mount --bind group /etc/group

# Without the network drivers, it leaves the machine's firewall alone.
mkdir -p drivers
for name in qemu secret storage nodedev; do
    ln -sf /usr/lib/*/libvirt/connection-driver/libvirt_driver_$name.so drivers
done

# libvirt would prefer the firmware with Secure Boot (drivers/rig_libvirt.py), which refuses the guest's boot loader.
mkdir -p firmware
cp /usr/share/qemu/firmware/*-edk2-x86_64.json firmware
mount --bind firmware /usr/share/qemu/firmware

cat >etc/qemu.conf <<END
user = "root"
group = "root"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
cgroup_controllers = []
namespaces = []
stdio_handler = "file"
END
cat >etc/libvirtd.conf <<END
auth_unix_rw = "none"
unix_sock_rw_perms = "0700"
END

LIBVIRT_DRIVER_DIR=$PWD/drivers /usr/sbin/libvirtd --daemon
# Not with exec: the shell has to reap the guests that end.
"$@" &
wait $!
