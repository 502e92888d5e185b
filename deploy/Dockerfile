# One image for all roles. Build it from the repository root:
#
#     DOCKER_BUILDKIT=1 docker build --file deploy/Dockerfile --tag conclave:0.5.0 .
#
# README.md in this folder says what the build takes, and how to get the base images without a registry.
ARG DEBIAN=bookworm

FROM rust:1.100-${DEBIAN} AS build
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libclang-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# The wrapper compiles RocksDB faster, and with the processor's instructions for CRC-32C.
ENV CXX=/source/crates/dev/xtask/scripts/c++-for-rocksdb
# With the cache mounts, a later build compiles only what changed. The caches stay in the builder, not in the image.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target \
    crates/dev/xtask/scripts/licences.sh --package conclave-cli --package conclave-tables >/THIRD-PARTY-LICENSES \
    && crates/dev/xtask/scripts/source-times.sh \
    && cargo build --release --locked --package conclave-cli --package conclave-tables \
        --jobs "$(crates/dev/xtask/scripts/build-jobs.sh)" \
    && cp target/release/conclave target/release/conclave-tables LICENSE /

# Besides glibc the programs need only libstdc++, which this image includes because apt depends on it.
FROM debian:${DEBIAN}-slim
# The slim image has no root certificates. Conclave needs them to verify gateways and identity providers.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
# A new volume mounted at /data inherits this directory's owner.
RUN install --directory --owner=65532 --group=65532 --mode=0750 /data
COPY --from=build /conclave /usr/local/bin/conclave
COPY --from=build /conclave-tables /usr/local/bin/conclave-tables
COPY --from=build /LICENSE /THIRD-PARTY-LICENSES /usr/share/doc/conclave/
ARG VERSION=0.5.0
LABEL org.opencontainers.image.title="Conclave" \
      org.opencontainers.image.description="A self-hosted cluster of rooms" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
# A numeric id lets Kubernetes verify that the user is not root.
USER 65532:65532
ENV CONCLAVE_HOST_DATA=/data
# Port 7100 is for node-to-node traffic, 7080 for clients.
EXPOSE 7100 7080
ENTRYPOINT ["conclave"]
CMD ["--help"]
