#!/usr/bin/env bash
# Builds the operator's image into dist/cinderbank-image.tar (a docker-archive) and runs it once.
#
#   deploy/image/build.sh                   with docker, or with buildah as root
#   deploy/image/build.sh files             the image with libguestfs, into dist/cinderbank-files-image.tar
#   BASE=registry/python:3.14-slim ...      another base image
#   BASE=local ...                          a base made of Debian packages (mmdebstrap): no registry
#                                           is asked; chosen by itself where none can be reached
#   LIBRBD=no ...                           without Ceph's libraries, which need a Debian mirror
#   BUILDER=docker|buildah, TAG=localhost/cinderbank:VERSION
#
# To use it: docker load -i dist/cinderbank-image.tar
#            ctr -n k8s.io images import dist/cinderbank-image.tar        (on a node)
#            skopeo copy docker-archive:dist/cinderbank-image.tar docker://REGISTRY/cinderbank:TAG
set -euo pipefail
cd "$(dirname "$0")/../.."

version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -1)
target=${1:-}
case $target in
"") name=cinderbank ;;
files) name=cinderbank-files ;;
*) echo "build.sh: there is no image $target: give files, or nothing for the operator's" >&2; exit 1 ;;
esac
tag=${TAG:-localhost/$name:$version}
out=dist/$name-image.tar
default_base=docker.io/library/python:3.14-slim-trixie
suite=forky  # of a local base: the first Debian that packages Python 3.14
cache=${XDG_CACHE_HOME:-$HOME/.cache}/cinderbank/image-base
started=$SECONDS

say() { printf '%s\n' "$*" >&2; }
die() { say "build.sh: $*"; exit 1; }

had_containers=$([ -e /var/lib/containers ] && echo yes || true)
work=$(mktemp -d "${TMPDIR:-/var/tmp}/cinderbank-image.XXXXXX")
cleanup() {
    # buildah's layers are mounted below $work while it runs; a killed run may leave one behind.
    { grep -o " $work/[^ ]*" /proc/mounts || true; } | sort -r | while read -r mounted; do
        umount -l "$mounted" || true
    done
    rm -rf --one-file-system "$work"
    # The one thing that buildah keeps outside its store, whatever it is told.
    if [ -z "$had_containers" ]; then rm -rf /var/lib/containers; fi
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# --- which tool, which base -------------------------------------------------------------------
builder=${BUILDER:-}
if [ -z "$builder" ]; then
    if docker info >/dev/null 2>&1; then builder=docker
    elif command -v buildah >/dev/null; then builder=buildah
    else die "needs docker, or buildah: apt-get install --no-install-recommends buildah"
    fi
fi
base=${BASE:-}
if [ -z "$base" ]; then
    if curl -sS -m 10 -o /dev/null https://registry-1.docker.io/v2/ 2>/dev/null; then
        base=$default_base
    else
        say "no registry can be reached: making a base of Debian packages"
        base=local
    fi
fi

# Prints the path of a tar of a minimal Debian with Python, made once per Debian release and month.
local_base() {
    local root=$work/rootfs tar bootstrap
    tar=$cache/$suite-$(date -u +%Y-%m).tar
    if [ ! -f "$tar" ]; then
        [ "$(id -u)" = 0 ] || die "a local base needs root"
        # mmdebstrap is several times faster.
        if command -v mmdebstrap >/dev/null; then
            # It ignores the machine's apt configuration, which may be made for a mirror that is a snapshot.
            apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date >"$work/apt.conf"
            bootstrap=(mmdebstrap --dpkgopt=force-unsafe-io "--aptopt=$work/apt.conf")
        elif command -v debootstrap >/dev/null; then bootstrap=(debootstrap)
        else die "needs mmdebstrap or debootstrap: apt-get install --no-install-recommends mmdebstrap"
        fi
        "${bootstrap[@]}" --variant=minbase --include=python3,python3-venv,ca-certificates \
            "$suite" "$root" >"$work/bootstrap.log" 2>&1 \
            || { tail -5 "$work/bootstrap.log" >&2; die "${bootstrap[0]} failed"; }
        rm -rf "$root"/var/cache/apt/* "$root"/var/lib/apt/lists/* "$root"/var/log/* \
            "$root"/usr/share/doc/* "$root"/usr/share/man/* "$root"/usr/share/locale/* \
            "$root"/usr/share/info/* "$root"/dev/*
        mkdir -p "$cache"
        tar -C "$root" --numeric-owner --one-file-system -cf "$tar.$$" .
        mv "$tar.$$" "$tar"
        rm -rf --one-file-system "$root"
    fi
    printf '%s\n' "$tar"
}

arguments=(--build-arg "VERSION=$version"
           --build-arg "REVISION=$(git rev-parse --short HEAD 2>/dev/null || echo unknown)"
           --tag "$tag")
[ -n "$target" ] && arguments+=(--target "$target")
[ -n "${LIBRBD:-}" ] && arguments+=(--build-arg "LIBRBD=$LIBRBD")
# Certificates that this machine trusts and a fresh base does not (a proxy of one's own).
[ -n "${SSL_CERT_FILE:-}" ] && arguments+=(--secret "id=ca,src=$SSL_CERT_FILE")

# What must hold inside: nobody's user, and every module can be loaded.
works='
import os, importlib, pkgutil, cinderbank
assert os.getuid() == 65532, os.getuid()
for module in pkgutil.walk_packages(cinderbank.__path__, "cinderbank."):
    if not module.name.endswith("__main__"): importlib.import_module(module.name)
'
# The operator's image works without Ceph's libraries, so their absence is only reported.
[ -z "$target" ] && works+='
from cinderbank.ceph.check import require_libraries
from cinderbank.errors import Unsupported
try: require_libraries()
except Unsupported as error: print("warning: this image cannot use the Ceph transport:", error.message)
else: print("librados and librbd can be loaded")
'
# And in the image `files`: the appliance starts, and its kernel mounts each kind of file system.
[ "$target" = files ] && works+='
import subprocess
script = ["sparse /tmp/disk 1G", "run", "pvcreate /dev/sda", "vgcreate vg /dev/sda", "lvcreate lv vg 512"]
for kind in ("ext4", "xfs", "btrfs", "ntfs", "vfat"):
    script += ["wipefs /dev/vg/lv", f"mkfs {kind} /dev/vg/lv", "mount /dev/vg/lv /", "touch /file", "umount /"]
subprocess.run(["guestfish"], input="\n".join(script), text=True, check=True)
print("libguestfs mounts ext4, XFS, btrfs, NTFS and FAT on LVM")
'

# --- build, run once, save ----------------------------------------------------------------------
mkdir -p dist
case $builder in
docker)
    if [ "$base" = local ]; then
        docker import --change 'ENV PATH=/usr/local/bin:/usr/bin:/bin' "$(local_base)" \
            localhost/cinderbank-base >/dev/null
        base=localhost/cinderbank-base
    fi
    DOCKER_BUILDKIT=1 docker build "${arguments[@]}" --build-arg "BASE=$base" --build-arg "FILES_BASE=$base" .
    docker run --rm --read-only --tmpfs /tmp "$tag" version
    docker run --rm --read-only --tmpfs /tmp --entrypoint python "$tag" -c "$works"
    docker save -o "$out" "$tag"
    ;;
buildah)
    # A store of its own, so that nothing is left in the machine's.
    cat >"$work/storage.conf" <<CONF
[storage]
driver = "${STORAGE_DRIVER:-overlay}"
graphroot = "$work/storage"
runroot = "$work/run"
CONF
    export CONTAINERS_STORAGE_CONF=$work/storage.conf
    # chroot: no user namespaces, cgroups or network of its own; works where containers do not.
    export BUILDAH_ISOLATION=chroot
    if [ "$base" = local ]; then
        tar=$(local_base)
        ln "$tar" "$work/rootfs.tar" 2>/dev/null || cp "$tar" "$work/rootfs.tar"
        printf 'FROM scratch\nADD rootfs.tar /\nENV PATH=/usr/local/bin:/usr/bin:/bin\n' \
            >"$work/Dockerfile"
        mkdir "$work/context" && mv "$work/rootfs.tar" "$work/context/"
        buildah bud --quiet --tag localhost/cinderbank-base -f "$work/Dockerfile" "$work/context" \
            >/dev/null
        base=localhost/cinderbank-base
        arguments+=(--pull-never)
    fi
    buildah bud --quiet "${arguments[@]}" --build-arg "BASE=$base" --build-arg "FILES_BASE=$base" . >/dev/null
    container=$(buildah from --pull-never "$tag")
    buildah run "$container" -- python -m cinderbank version
    buildah run "$container" -- python -c "$works"
    rm -f "$out"
    buildah push --quiet "$tag" "docker-archive:$out:$tag" >/dev/null
    ;;
*) die "BUILDER is $builder: use docker or buildah" ;;
esac
say "$tag is in $out: $(du -m "$out" | cut -f1) MB, $((SECONDS - started)) s"
