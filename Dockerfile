# docker build -t ringcache .
# docker build --target drop-in -t ringcache:drop-in .    (replaces the Redis and Valkey images)
# docker buildx build --platform linux/amd64,linux/arm64 -t ringcache .
# buildah bud --format docker -t ringcache .    (the default OCI format drops HEALTHCHECK, also with podman)

# Go cross-compiles, so only the target drop-in needs emulation. Docker's legacy builder and buildah 1.28 do not define
# BUILDPLATFORM, and must use the host's architecture. The former needs "linux" for that. The latter needs an empty
# platform, and gets one because it ignores an ARG's default in --platform. To cross-build with it, pass the host's
# platform: --build-arg BUILDPLATFORM=linux/amd64.
ARG HOSTPLATFORM=linux
FROM --platform=${BUILDPLATFORM:-$HOSTPLATFORM} docker.io/library/golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
# If set, VERSION replaces the version in internal/version.
ARG VERSION=
# The flags are those of the Makefile and .goreleaser.yaml. The links keep the paths of earlier images working.
RUN CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH go build -trimpath -pgo=cmd/cached/default.pgo \
        -ldflags "-s -w -X main.version=$VERSION" -o /out/usr/local/bin/ ./cmd/cached ./cmd/cachectl \
    && ln -s usr/local/bin/cached usr/local/bin/cachectl /out/ \
    && mkdir -p /out/usr/share/licenses/ringcache \
    && deploy/packages/notices.sh /out/usr/share/licenses/ringcache/THIRD_PARTY_NOTICES \
    && mkdir -m 1777 /out/tmp \
    && mkdir /data

# This target follows the conventions of the Redis and Valkey images: see docs/howto/drop-in.md.
FROM docker.io/library/debian:13-slim AS drop-in
LABEL org.opencontainers.image.title="ringcache" \
      org.opencontainers.image.description="Redis-compatible cache, in place of the Redis and Valkey images"
# Existing volumes belong to uid 999, under either name. The users come first, or the package would choose another uid.
# Anyone may write to a new volume, because a node needs its directory also under --user and without persistence.
# sh is bash, which replaces itself with the command of `sh -c`, as Alpine's does. dash would swallow SIGTERM.
RUN for name in redis valkey; do \
        groupadd --system --non-unique --gid 999 $name \
        && useradd --system --non-unique --uid 999 --gid 999 --home-dir /data $name || exit; \
    done \
    && apt-get update \
    && apt-get install -y --no-install-recommends valkey-tools \
    && rm -rf /var/lib/apt/lists/* \
    && for name in redis valkey; do \
        ln -s cached /usr/local/bin/$name-server \
        && ln -s /usr/bin/valkey-cli /usr/local/bin/$name-cli \
        && ln -s /usr/bin/valkey-benchmark /usr/local/bin/$name-benchmark || exit; \
    done \
    && ln -sf bash /bin/sh \
    && install -d -o 999 -g 999 -m 777 /data
COPY --from=build /out/usr/local/bin/ /usr/local/bin/
COPY --from=build /out/usr/share/licenses/ /usr/share/licenses/
COPY deploy/image/docker-entrypoint.sh /usr/local/bin/
COPY LICENSE /usr/share/licenses/ringcache/LICENSE
WORKDIR /data
VOLUME /data
ENV RINGCACHE_DEFAULT_DROP_IN=yes RINGCACHE_DEFAULT_PORT=6379 RINGCACHE_DEFAULT_CLIENT_MODE=standalone \
    RINGCACHE_DEFAULT_BIND="*" RINGCACHE_DEFAULT_DIR=/data RINGCACHE_DEFAULT_PROTECTED_MODE=no \
    RINGCACHE_DEFAULT_SAVE="3600 1 300 100 60 10000"
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

# The default target must be the last.
FROM scratch
LABEL org.opencontainers.image.title="ringcache" \
      org.opencontainers.image.description="Redis-compatible cache cluster" \
      org.opencontainers.image.licenses="MIT"
COPY --from=build /out/ /
COPY LICENSE /usr/share/licenses/ringcache/LICENSE
# A new volume inherits this owner.
COPY --from=build --chown=65532:65532 /data /data

# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
WORKDIR /data
VOLUME /data

# On a shared network, also set RINGCACHE_CLUSTER_SECRET_FILE and RINGCACHE_REQUIREPASS_FILE.
ENV PATH=/usr/local/bin RINGCACHE_DEFAULT_BIND="*" RINGCACHE_DEFAULT_DIR=/data RINGCACHE_DEFAULT_PROTECTED_MODE=no
# Every user can write to /dev/shm, also with a read-only root, and each start of a container empties it.
ENV RINGCACHE_ADDRESS_FILE=/dev/shm/ringcache-addresses
EXPOSE 7000 12500 17000 17000/udp

# Liveness of this node only: one failed node must not make the others unhealthy. The check needs no password, and takes
# the address from RINGCACHE_ADDRESS_FILE.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s --retries=3 CMD ["/usr/local/bin/cachectl", "ping"]

ENTRYPOINT ["/usr/local/bin/cached"]
