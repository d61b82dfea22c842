# Builds a container image from source. Run it from the repository root:
#
#   docker build -f deploy/Dockerfile -t etclite:0.6.0 .
#
# The image has the same layout and settings as the release image (scripts/release/image.ts). The base image must provide glibc.
ARG BUILD_IMAGE=docker.io/library/node:26-trixie-slim
ARG BASE_IMAGE=gcr.io/distroless/base-nossl-debian13:latest

FROM ${BUILD_IMAGE} AS build
WORKDIR /etclite
COPY . .
RUN install -D -m 644 LICENSE /rootfs/usr/share/doc/etclite/LICENSE \
  && npm run compile -- --outfile /rootfs/usr/local/bin/etcd --metafile /tmp/meta.json \
    --licences /rootfs/usr/share/doc/etclite/THIRD-PARTY-LICENSES.txt
WORKDIR /rootfs
# A new volume inherits the mode of its mount point, so any user can write to the data directories commonly used with etcd's image.
RUN for name in etclite etcdctl etcdutl; do ln usr/local/bin/etcd "usr/local/bin/$name"; done \
  && install -d -m 1777 var/lib/etcd var/etcd etcd etcd-data data

FROM ${BASE_IMAGE}
COPY --from=build /rootfs/ /
LABEL org.opencontainers.image.title="etclite" \
  org.opencontainers.image.description="A drop-in etcd v3" \
  org.opencontainers.image.licenses="Apache-2.0"
# As in etcd's image: root, and no health check, volume, ETCD_* variable or flag.
USER 0
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
