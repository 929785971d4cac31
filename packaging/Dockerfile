# Image for one chronik node. Build it from the repository root:
#
#   docker build --file packaging/Dockerfile --tag chronik .

# The defaults of these arguments are in the FROM lines, because Podman 4.3 skips a stage that only an ARG names.
# `compiled` builds the server from the sources. `prebuilt` takes the binary that `make server` wrote to target/server.
ARG BINARY
# For a prebuilt binary, the image that provides the CA certificates. It must have Debian's ca-certificates package.
ARG CERTIFICATES

# The build stage runs on the builder's architecture and cross-compiles for the target. The version of Rust is the one
# in .github/actions/rust.
FROM --platform=$BUILDPLATFORM rust:1.100.1-slim-bookworm AS builder
WORKDIR /src

FROM builder AS compiled
# Debian keeps only the latest version of each package, so versions cannot be pinned.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends python3-pip \
    && rm -rf /var/lib/apt/lists/* \
    && pip install --no-cache-dir --break-system-packages cargo-zigbuild==0.25.1 ziglang==0.17.1 \
    && rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
COPY . .
ARG TARGETARCH
RUN packaging/build-server "$TARGETARCH" && mkdir /empty

# hadolint ignore=DL3006
FROM --platform=$BUILDPLATFORM ${CERTIFICATES:-builder} AS prebuilt
# This creates the directory without a shell.
WORKDIR /empty
COPY target/server/chronik-server /src/target/server/chronik-server

# hadolint ignore=DL3006
FROM ${BINARY:-compiled} AS build
# Without its layer cache, Podman 4.3 fails after a stage that has no instruction.
WORKDIR /src

FROM scratch
# CA certificates, needed to download a JWKS over HTTPS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/share/doc/ca-certificates/copyright /usr/share/doc/ca-certificates/copyright
COPY LICENSE /usr/share/doc/chronik/LICENSE
COPY NOTICE /usr/share/doc/chronik/NOTICE
COPY THIRD-PARTY-NOTICES /usr/share/doc/chronik/THIRD-PARTY-NOTICES
COPY --from=build /src/target/server/chronik-server /usr/bin/chronik-server
# A new volume inherits its owner from this directory.
COPY --from=build --chown=65532:65532 /empty /var/lib/chronik
# Compose files for Kafka's images mount a volume at these paths, or set KAFKA_LOG_DIRS to a path below them.
COPY --from=build --chown=65532:65532 /empty /var/lib/kafka
COPY --from=build --chown=65532:65532 /empty /var/lib/kafka/data
COPY --from=build --chown=65532:65532 /empty /bitnami
COPY --from=build --chown=65532:65532 /empty /bitnami/kafka
COPY --from=build --chown=65532:65532 /empty /bitnami/kafka/data
COPY --from=build --chown=65532:65532 /empty /tmp
COPY --from=build --chown=65532:65532 /empty /tmp/kraft-combined-logs
COPY --from=build --chown=65532:65532 /empty /tmp/kafka-logs
COPY packaging/node.toml /etc/chronik/node.toml
USER 65532:65532
ENV CHRONIK_CLUSTER_CONFIG=/etc/chronik/node.toml CHRONIK_DEFAULT_DATA_DIR=/var/lib/chronik
VOLUME /var/lib/chronik
EXPOSE 9092 5001
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s --retries=3 CMD ["/usr/bin/chronik-server", "health"]
ENTRYPOINT ["/usr/bin/chronik-server"]
