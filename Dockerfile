# Tessera in an image that is started, stopped, configured and mounted as the official images of Redis and Valkey are.
#
#   docker build -t tessera .
#
# --build-arg PACKAGE=FILE takes a Debian package that is built already from the build context instead of compiling.

ARG VERSION=0.6.0
ARG PACKAGE=

FROM docker.io/mambaorg/micromamba:2 AS micromamba

FROM debian:bookworm-slim AS package
WORKDIR /source
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY conf/install-packages conf/install-toolchain conf/packages.txt conf/
COPY conf/no-services conf/no-services
RUN conf/install-packages build package && conf/install-toolchain
COPY . .
ARG VERSION
RUN cmake --preset release -DCMAKE_CXX_FLAGS_RELEASE=-O2 -DTESSERA_TESTS=OFF -DTESSERA_BENCH=OFF "-DTESSERA_VERSION=$VERSION" \
 && conf/with-jemalloc cmake --build build/release --target deb \
 && mv build/release/*.deb /tessera.deb

FROM debian:bookworm-slim AS package-given
ARG PACKAGE
COPY $PACKAGE /tessera.deb

# Only the stage that this names is built.
FROM package${PACKAGE:+-given} AS build

FROM debian:bookworm-slim
ARG VERSION
LABEL org.opencontainers.image.title="Tessera" \
      org.opencontainers.image.description="Redis Cluster-compatible in-memory server" \
      org.opencontainers.image.licenses="BSD-3-Clause" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.base.name="docker.io/library/debian:bookworm-slim"

# The ids of the official Debian-based images of Redis and Valkey, so that their volumes can be taken over. Before the packages,
# which would make a user redis of their own.
RUN groupadd --system --gid 999 redis \
 && useradd --system --uid 999 --gid redis --home-dir /data --no-create-home --shell /usr/sbin/nologin redis \
 && groupadd --non-unique --gid 999 valkey \
 && useradd --non-unique --uid 999 --gid valkey --home-dir /data --no-create-home --shell /usr/sbin/nologin valkey

# The directories of Debian's packages are in the way of mounted configurations, and would take data beside the volume. The last
# line says so here and now when a library is missing. (Copied, not mounted: podman would take the layer of another package from
# its cache.) tessera-cluster needs rclone for object stores, and the certificates for those and for managed services.
COPY --from=build /tessera.deb /
RUN apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends /tessera.deb ca-certificates rclone \
 && rm -rf /tessera.deb /var/lib/apt/lists/* /var/cache/apt/* /var/log/* /etc/redis /var/lib/redis /etc/tessera \
 && tessera-server --version | grep -q Tessera

COPY conf/docker-entrypoint conf/create-cluster conf/tessera-health /tmp/conf/
COPY conf/image /tmp/conf/image
RUN /tmp/conf/image/install && rm -r /tmp/conf

# Makes the server apply the image's defaults, and the variables and volumes of other images, also without the entrypoint.
ENV TESSERA_IN_IMAGE=yes
VOLUME /data
WORKDIR /data
EXPOSE 6379 16379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=20s --retries=3 CMD ["tessera-health"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
