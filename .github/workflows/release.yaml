# A tag v1.2.3 publishes a release once the tests and the soak pass: the image for both architectures with an SBOM, the chart, and both
# programs for Linux and macOS with checksums and a Krew manifest. Signatures are keyless, with this workflow as the identity.
# docs/src/security.md shows how to verify them.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  IMAGE: ghcr.io/${{ github.repository }}

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - name: the tag is the version of the sources and of the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -qxF "version = \"$version\"" Cargo.toml
          grep -qxF "version: $version" charts/garage-holdfast/Chart.yaml
          grep -qxF "appVersion: $version" charts/garage-holdfast/Chart.yaml

  test:
    needs: version
    uses: ./.github/workflows/ci.yaml

  soak:
    needs: version
    uses: ./.github/workflows/soak.yaml

  programs:
    needs: version
    strategy:
      matrix:
        include:
          # The Debian of the image, so that the programs run with glibc 2.36 and newer.
          - { platform: linux-amd64, runner: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm, container: "rust:1.100-bookworm" }
          - { platform: darwin-amd64, runner: macos-15-intel, container: "" }
          - { platform: darwin-arm64, runner: macos-15, container: "" }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      RUSTFLAGS: --cfg holdfast_release
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: cargo build --profile optimized --locked --package garage-holdfast --bins
      - name: both programs run on this platform
        run: |
          target/optimized/garage-holdfast lint examples/site.yaml
          target/optimized/kubectl-holdfast --help
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          if-no-files-found: error
          path: |
            target/optimized/garage-holdfast
            target/optimized/kubectl-holdfast

  # The first job that writes to the registry.
  build:
    needs: [test, soak, programs]
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v5
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - run: echo "VERSION=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
      - id: push
        uses: docker/build-push-action@v6
        with:
          context: .
          build-args: |
            VERSION=${{ env.VERSION }}
            HOLDFAST_COMMIT=${{ github.sha }}
          labels: org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
          platforms: linux/${{ matrix.architecture }}
          # The signed SBOM is attested below, so the index contains only the two platforms.
          provenance: false
          sbom: false
          outputs: type=image,name=${{ env.IMAGE }},push-by-digest=true,name-canonical=true,push=true
      - run: |
          mkdir -p digests
          echo "${{ steps.push.outputs.digest }}" >digests/${{ matrix.architecture }}
      - uses: actions/upload-artifact@v4
        with:
          name: digest-${{ matrix.architecture }}
          path: digests/*

  # Its actions are pinned to commits, because they run with the identity that signs, and a tag can be moved.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write # the release
      packages: write
      id-token: write # the identity that signs
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          pattern: digest-*
          path: digests
          merge-multiple: true
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          pattern: "{linux,darwin}-*"
          path: programs
      - uses: azure/setup-helm@1a275c3b69536ee54be43f2070a358922e12c8d4 # v4.3.1
      - uses: docker/setup-buildx-action@8d2750c68a42422c14e847fe6c8ac0403b4cbd6f # v3.12.0
      - uses: docker/login-action@c94ce9fb468520275223c153574b00df6fe4bcc9 # v3.7.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - uses: sigstore/cosign-installer@7e8b541eb2e61bf99390e1afd4be13a184e9ebc5 # v3.10.1
      - uses: anchore/sbom-action/download-syft@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
      - name: one index over both architectures
        run: |
          version=${GITHUB_REF_NAME#v}
          docker buildx imagetools create --tag "$IMAGE:$version" \
            "$IMAGE@$(cat digests/amd64)" "$IMAGE@$(cat digests/arm64)"
          digest=$(docker buildx imagetools inspect "$IMAGE:$version" --format '{{ .Manifest.Digest }}')
          echo "INDEX=$IMAGE@$digest" >>"$GITHUB_ENV"
      - name: SBOM of each image, attested
        run: |
          for architecture in amd64 arm64; do
            image="$IMAGE@$(cat "digests/$architecture")"
            syft scan "registry:$image" --output "spdx-json=sbom-$architecture.spdx.json"
            # The binaries embed the list of their crates, which the SBOM must include.
            grep -q '"tokio"' "sbom-$architecture.spdx.json"
            cosign attest --yes --type spdxjson --predicate "sbom-$architecture.spdx.json" "$image"
          done
      - name: the archives, the chart, the Krew manifest and their checksums
        run: |
          mkdir dist
          mv sbom-*.spdx.json dist
          REPOSITORY=$GITHUB_REPOSITORY release/package.sh programs dist
      - name: the chart in the registry
        env:
          TOKEN: ${{ secrets.GITHUB_TOKEN }}
        shell: bash
        run: |
          charts=ghcr.io/$GITHUB_REPOSITORY_OWNER/charts
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "dist/garage-holdfast-${GITHUB_REF_NAME#v}.tgz" "oci://$charts" 2>&1 | tee pushed
          digest=$(grep -oE 'sha256:[0-9a-f]{64}' pushed)
          echo "CHART=$charts/garage-holdfast@$digest" >>"$GITHUB_ENV"
      - name: signatures
        run: |
          cosign sign --yes --recursive "$INDEX"
          cosign sign --yes "$CHART"
          cosign sign-blob --yes --bundle dist/SHA256SUMS.bundle dist/SHA256SUMS
      - name: the release
        env:
          GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          {
            echo "- Image: \`$INDEX\`"
            echo "- Chart: \`oci://$CHART\`"
          } >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md dist/*
