# The image that is released, for amd64 and arm64. Its programs are profile-guided (image/build.sh). `make image` makes
# an image with the same configuration, without a container engine (image/archive.sh); a test compares the two.

# One Debian for both stages: a binary runs on the glibc that it was linked with, or a newer one.
FROM rust:1.100-bookworm AS build
WORKDIR /src
# The list of dependencies goes into the binaries, where scanners and the SBOM find it.
RUN cargo install cargo-auditable --version 0.7.7 --locked
COPY . .
# The programs record it.
ARG HOLDFAST_COMMIT
RUN rustup component add llvm-tools && CARGO_BUILD="cargo auditable build" image/build.sh /out

# glibc and libgcc, no shell, no package manager.
FROM gcr.io/distroless/cc-debian12:nonroot
ARG VERSION=0.2.0
LABEL org.opencontainers.image.title="garage-holdfast" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
COPY --from=build /src/LICENSE /usr/share/doc/garage-holdfast/LICENSE
COPY --from=build /out/garage-holdfast /out/kubectl-holdfast /usr/bin/
WORKDIR /
ENV PATH=/usr/bin
USER 65532:65532
ENTRYPOINT ["/usr/bin/garage-holdfast"]
