# The operator's image. deploy/image/build.sh builds it with docker or buildah, also where no
# registry can be reached. Any base with Python 3.14 or later and its venv module will do.
# Debian 13 has librbd 18.2. An older one cannot use a Ceph cluster that has the read balancer.
ARG BASE=docker.io/library/python:3.14-slim-trixie
# The target `files` is a second image, with libguestfs. Its base is Debian 13 or later, whose kernel mounts
# what a new mkfs.xfs makes, and has the same Python as BASE, at the same path.
ARG FILES_BASE=docker.io/library/python:3.14-slim-trixie

FROM ${BASE} AS build
ARG UV_VERSION=0.14.1
ENV UV_COMPILE_BYTECODE=1 \
    UV_LINK_MODE=copy \
    UV_NO_CACHE=1 \
    UV_PYTHON_DOWNLOADS=never \
    PIP_DISABLE_PIP_VERSION_CHECK=1 \
    PIP_NO_CACHE_DIR=1
WORKDIR /app
# The secret `ca` is optional: certificates to trust while building, behind a proxy that has its own.
RUN --mount=type=secret,id=ca \
    if [ -f /run/secrets/ca ]; then export PIP_CERT=/run/secrets/ca; fi; \
    python3 -m venv /opt/uv && /opt/uv/bin/pip install --quiet "uv==${UV_VERSION}"
# What is locked first: this layer stays while only our own code changes.
COPY pyproject.toml uv.lock README.md LICENSE ./
RUN --mount=type=secret,id=ca \
    if [ -f /run/secrets/ca ]; then export SSL_CERT_FILE=/run/secrets/ca; fi; \
    /opt/uv/bin/uv sync --quiet --locked --no-dev --no-install-project --python "$(command -v python3)"
COPY operator operator
# The package links to this page: `cinderbank describe` prints its advice.
COPY docs/reference/reasons.md docs/reference/
RUN --mount=type=secret,id=ca \
    if [ -f /run/secrets/ca ]; then export SSL_CERT_FILE=/run/secrets/ca; fi; \
    /opt/uv/bin/uv sync --quiet --locked --no-dev --no-editable --python "$(command -v python3)"

FROM ${FILES_BASE} AS files
# The appliance is built now: libguestfs would else build it at each start, in 400 MiB of /tmp. It has the kernel, so the
# image needs no other. Its disk is shrunk, as a layer has no holes. tiny-initramfs stands in for a larger package that the
# kernel would bring, and is told not to look at the machine that builds.
RUN export DEBIAN_FRONTEND=noninteractive PATH="$PATH:/usr/sbin" \
    && mkdir /etc/tiny-initramfs \
    && printf 'AUTO_MODULES=no\nMICROCODE=no\n' >/etc/tiny-initramfs/tiny-initramfs.conf \
    && apt-get -qq update \
    && apt-get -qq install --no-install-recommends -o Dpkg::Options::=--force-confold -o Dpkg::Options::=--force-unsafe-io \
        guestfish libguestfs-xfs btrfs-progs e2fsprogs lvm2 ntfs-3g \
        tiny-initramfs "linux-image-cloud-$(dpkg --print-architecture)" \
    && supermin --build --copy-kernel --format ext2 /usr/lib/*/guestfs/supermin.d -o /opt/appliance \
    && resize2fs -f -M /opt/appliance/root \
    && truncate --size +32M /opt/appliance/root && resize2fs -f /opt/appliance/root \
    && touch /opt/appliance/README.fixed && chmod -R a+rX /opt/appliance \
    && apt-get clean && rm -rf /boot/* /usr/lib/modules /var/lib/apt/lists/*
ARG VERSION=0.7.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="cinderbank-files" \
      org.opencontainers.image.description="The command cinderbank with libguestfs, to fetch single files from backups of Cinder volumes" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /app/.venv /app/.venv
# Only /tmp needs to be writable. libguestfs would use /var/tmp.
ENV PATH=/app/.venv/bin:/usr/local/bin:/usr/bin:/bin \
    HOME=/tmp \
    LIBGUESTFS_CACHEDIR=/tmp \
    LIBGUESTFS_PATH=/opt/appliance \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1
WORKDIR /tmp
USER 65532:65532
ENTRYPOINT ["python", "-m", "cinderbank"]
CMD ["files", "--help"]

# The last stage is the default target.
FROM ${BASE}
# Only the Ceph transport needs librbd. A base without apt-get may bring its own.
ARG LIBRBD=yes
RUN if [ "$LIBRBD" != no ] && command -v apt-get >/dev/null; then \
        export DEBIAN_FRONTEND=noninteractive PATH="$PATH:/usr/sbin:/sbin" \
        && apt-get -qq update \
        && apt-get -qq install --no-install-recommends librbd1 \
        && apt-get clean && rm -rf /var/lib/apt/lists/*; \
    fi
# The official Python images have no bytecode, so each Job would spend a second compiling the standard library.
RUN python3 -c 'import compileall, sysconfig; compileall.compile_dir(sysconfig.get_path("stdlib"), quiet=2)'
ARG VERSION=0.7.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="cinderbank" \
      org.opencontainers.image.description="Kubernetes operator that backs up OpenStack Cinder volumes into an S3 bank and restores them at any site" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /app/.venv /app/.venv
# HOME: the user has none, and SDKs look there for files. Bytecode was compiled above; the root file
# system is read-only at run time. Only /tmp needs to be writable.
ENV PATH=/app/.venv/bin:/usr/local/bin:/usr/bin:/bin \
    HOME=/tmp \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1
WORKDIR /tmp
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["python", "-m", "cinderbank"]
CMD ["operator"]
