# docker build -t ringcache .
# docker buildx build --platform linux/amd64,linux/arm64 -t ringcache .
# buildah bud --format docker -t ringcache .    (the default OCI format drops HEALTHCHECK, also with podman)

# Go cross-compiles, so no platform needs emulation. To cross-build with buildah 1.28, also pass the host's platform:
# --build-arg BUILDPLATFORM=linux/amd64.
FROM --platform=$BUILDPLATFORM docker.io/library/golang:1.26 AS build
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
    && mkdir -m 1777 /out/tmp \
    && mkdir /data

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
ENV PATH=/usr/local/bin RINGCACHE_BIND="*" RINGCACHE_DIR=/data RINGCACHE_PROTECTED_MODE=no
EXPOSE 7000 12500 17000 17000/udp

# Liveness of this node only: one failed node must not make the others unhealthy. The check needs no password, and takes
# the port from RINGCACHE_PORT.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s --retries=3 CMD ["/usr/local/bin/cachectl", "ping"]

ENTRYPOINT ["/usr/local/bin/cached"]
