# Builds the Debian packages for the boards into dist/, on any computer with Docker (docs/building.md):
#
#     mkdir -p dist && docker build --output dist .
#
# For an image that runs a node, see docs/containers.md.

# Any image of Debian 12.
ARG BASE=debian:bookworm-slim

FROM --platform=$BUILDPLATFORM $BASE AS build
COPY packaging/cross/install /tmp/install
RUN sh /tmp/install && apt-get install --yes --no-install-recommends rsync
ARG ARCH=arm64
# By default, as many as the cores and the memory allow.
ARG CARGO_BUILD_JOBS
# The programs contain the paths of their sources, so these three caches are where `cross` has them.
RUN --mount=target=/source \
    --mount=type=cache,id=rusty-kv-project,target=/project,sharing=locked \
    --mount=type=cache,id=rusty-kv-target,target=/target,sharing=locked \
    --mount=type=cache,id=rusty-kv-cargo,target=/cargo,sharing=locked \
    sh /source/packaging/build-in-docker "$ARCH"

FROM scratch
COPY --from=build /dist/ /
