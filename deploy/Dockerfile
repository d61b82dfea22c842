# Builds a container image from source. Run it from the repository root:
#
#   docker build -f deploy/Dockerfile -t etclite .
#
# The image has the same layout and settings as the release image (scripts/release/image.ts). The base image must provide glibc.
ARG BUILD_IMAGE=docker.io/library/node:24-trixie-slim
ARG BASE_IMAGE=gcr.io/distroless/base-nossl-debian13:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /etclite
COPY . .
RUN install -D -m 644 LICENSE /rootfs/usr/share/doc/etclite/LICENSE \
  && npm run compile -- --outfile /rootfs/usr/local/bin/etcd --metafile /tmp/meta.json \
    --licences /rootfs/usr/share/doc/etclite/THIRD-PARTY-LICENSES.txt
WORKDIR /rootfs
# A new volume inherits the mode of its mount point, so any user can write to the data directories commonly used with etcd's image.
RUN for name in etclite etcdctl etcdutl; do ln -s etcd "usr/local/bin/$name"; done \
  && install -d -m 1777 var/lib/etcd var/etcd etcd etcd-data data

FROM ${BASE_IMAGE}
COPY --from=build /rootfs/ /
LABEL org.opencontainers.image.title="etclite" \
  org.opencontainers.image.description="A drop-in etcd v3" \
  org.opencontainers.image.licenses="Apache-2.0"
USER 65532:65532
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
EXPOSE 2379 2380
HEALTHCHECK --interval=30s --timeout=10s --start-period=60s --retries=3 CMD ["/usr/local/bin/etcdctl", "endpoint", "health"]
# No ETCD_* variables and no flags: etcd fails to start if a setting is given both ways.
CMD ["/usr/local/bin/etcd"]
